//! What `standin check` finds wrong with claims on this host. It makes no call.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_cluster::ProgramProbe;

use super::programs::{is_runnable, program, shell_accepts};
use crate::config::file::finding::Finding;
use crate::config::host::{Host, share_network};
use crate::config::{Address, ClusterFile};

/// A shell command that has one of these reads its action by itself.
const MENTIONS_OF_THE_ACTION: [&str; 6] = ["$1", "${1", "$@", "${@", "$*", "STANDIN_ACTION"];

/// What the shell runs for a claim. Its arguments are the words of a list, and the action.
pub(crate) fn script(claim: &ProgramProbe) -> String {
    match claim.words.concat() {
        // The shell only searches `PATH`, and reports a program that is missing.
        _ if !claim.shell => "exec \"$@\"".to_owned(),
        text if MENTIONS_OF_THE_ACTION.iter().any(|mention| text.contains(mention)) => text,
        text => format!("{} \"$@\"", text.trim_end()),
    }
}

impl ClusterFile {
    /// Claims that cannot run here, a line each: `4: …`, with the line of the file. Blocks.
    pub(crate) fn claim_errors(&self) -> Vec<Finding> {
        let (mut scripts, mut programs, mut errors) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        for Address { public, line, claim, .. } in &self.addresses {
            let Some(claim) = claim else { continue };
            let (script, address) = (script(claim), public.address);
            if scripts.insert(script.clone()) && !shell_accepts(&["-n", "-c", &script]) {
                let finding = Finding::new(*line, format!("the claim of {address} has a syntax error"));
                errors.push(
                    finding.expecting("a command that the action can be appended to, or one that reads `$1`"),
                );
            } else if let Some(program) = program(claim)
                && programs.insert(program)
                && !is_runnable(program)
            {
                let what =
                    format!("the claim of {address} runs {program}, which is missing here or not executable");
                errors.push(Finding::new(*line, what).expecting("the absolute path of a program"));
            }
        }
        errors
    }

    /// Claimed addresses whose prefix would make this host look for their neighbours on its link, in the same form.
    pub(crate) fn claim_warnings(&self, host: &Host) -> Vec<Finding> {
        let floating: BTreeSet<IpAddr> = self.addresses.iter().map(|one| one.public.address).collect();
        let warning = |Address { public, line, claim, .. }: &Address| {
            let (address, bits) = (public.address, public.bits);
            let alone = if address.is_ipv4() { 32 } else { 128 };
            let is_local =
                |(own, bits): (&IpAddr, &u8)| !floating.contains(own) && share_network(address, *own, *bits);
            (claim.is_some() && bits != alone && !host.bits.iter().any(is_local)).then(|| {
                let what = format!(
                    "{address}/{bits} is in no network of this host, so its holder cannot reach the rest of that prefix"
                );
                Finding::new(*line, what).expecting(format!("{address}/{alone} for an address that a provider routes"))
            })
        };
        self.first_addresses().filter_map(warning).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(address: &str, more: &str) -> Result<ClusterFile, String> {
        let text =
            format!("nodes = '10.0.0.1'\n[[address]]\naddress = '{address}'\ninterface = 'eth0'\n{more}");
        crate::config::parse(&text).map_err(|problems| problems.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn a_claim_that_cannot_run_is_found() {
        for (claim, error) in [
            ("'/no/such/program a'", Some("2: the claim of 192.0.2.1 runs /no/such/program, which")),
            ("['no such program']", Some("runs no such program")),
            ("'/etc/passwd'", Some("not executable")),
            ("'if true; then true; fi'", Some("syntax error")),
            ("['true']", None),
            ("'A=1 /bin/true'", None),
            ("'case $1 in *) ;; esac'", None),
        ] {
            let errors = file("192.0.2.1/32", &format!("claim = {claim}")).unwrap().claim_errors();
            let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
            assert!(
                errors.len() == error.iter().len() && errors.concat().contains(error.unwrap_or("")),
                "{claim}: {errors:?}"
            );
        }
    }

    #[test]
    fn a_routed_address_should_be_alone_in_its_prefix() {
        let host = Host { bits: [([10, 0, 0, 1].into(), 24)].into(), ..Host::default() };
        let warnings = |address| file(address, "claim = 'true'").unwrap().claim_warnings(&host).len();
        assert_eq!(
            ["192.0.2.1/24", "192.0.2.1/32", "10.0.0.9/24", "fd00::1/128"].map(warnings),
            [1, 0, 0, 0]
        );
    }

    #[test]
    fn wrong_options_of_claims_are_refused_with_place_and_cause() {
        for (options, problem) in [
            ("claim = []", "5:9: the list `claim` is empty"),
            ("claim = ' '", "is not a command"),
            ("claim = ['a', 1]", "5:15: "),
            ("[claims]\nat-once = 0", "6:11: `0` is not between 1 and 64"),
            ("[claims]\nverify-every = 30", "has no unit"),
            ("[claims]\nverify-after-move = '2m'", "6:21: "),
        ] {
            let problems = file("192.0.2.1/32", options).unwrap_err();
            assert!(problems.contains(problem), "{options}: {problems}");
        }
    }
}
