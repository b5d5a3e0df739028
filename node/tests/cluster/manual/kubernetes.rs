//! The Kubernetes guide, with real API servers on three hosts. A fourth has etcd and `kubectl`. There is no kubelet.

use std::fs;

use super::{Reader, blocks, has_programs, page};

/// Stands in for `kubeadm init` and `kubeadm join`: the real kubeadm creates the certificates.
const KUBEADM: &str = r#"set -e
PATH=${PATH#*:}
version=$(kubeadm version -o short)
pki=/etc/kubernetes/pki
if [ "$1" = init ]; then
    for phase in "certs all" "kubeconfig super-admin"; do
        kubeadm init phase $phase "$2" "$3" "$4" "$5" --kubernetes-version "$version"
    done
    cp -r /etc/kubernetes /run/shared/
    # As during the real `kubeadm init`, the address must be served before any API server is ready.
    /run/shared/kubelet
    until ip address | grep -qF ' 10.0.0.10/'; do sleep 0.1; done
else
    cp /run/shared/kubernetes/pki/ca.* /run/shared/kubernetes/pki/sa.* $pki
    kubeadm init phase certs apiserver "$2" "$3" "$4" "$5" --kubernetes-version "$version"
fi
setsid kube-apiserver --advertise-address "$5" --etcd-servers http://10.0.0.4:2379 --authorization-mode Node,RBAC \
    --client-ca-file $pki/ca.crt --tls-cert-file $pki/apiserver.crt --tls-private-key-file $pki/apiserver.key \
    --service-account-key-file $pki/sa.pub --service-account-signing-key-file $pki/sa.key \
    --service-account-issuer https://kubernetes.default.svc --service-cluster-ip-range 10.96.0.0/12 \
    </dev/null >/run/apiserver.log 2>&1 &
echo $! >/run/apiserver.pid
"#;

/// Runs the manifest's command as process 1, with the manifest's capabilities.
const KUBELET: &str = r#"set -e
list() { sed -n "s/^ *$1: \[\(.*\)\]/\1/p" /etc/kubernetes/manifests/standin.yaml | tr -d '",'; }
capabilities=$(list add | tr A-Z a-z | sed 's/ /,+/g')
setsid unshare --pid --fork --mount-proc setpriv --bounding-set "-all,+$capabilities" $(list command) \
    </dev/null >>/var/log/ctdb/standind.log 2>&1 &
"#;

const KUBECTL: &str =
    "env HOME=/run/home NO_PROXY='*' kubectl --kubeconfig /run/shared/kubernetes/super-admin.conf";

#[test]
#[ignore = "slow: runs three Kubernetes API servers"]
fn slow_kubernetes() {
    if !has_programs(&["kube-apiserver", "kubeadm", "kubectl", "etcd"]) {
        return;
    }
    let Some(mut reader) = Reader::new("guide-k8s", 4) else { return };
    let page = page("guides/kubernetes.md");
    reader.substitute("kubeadm", KUBEADM);
    reader.substitute("kubelet", KUBELET);
    reader.start_etcd();
    for host in 0..4 {
        reader.on(host, "rm -rf /run/etc/kubernetes; mkdir -p /etc/kubernetes/manifests /etc/kubernetes/pki");
        reader.on(host, "ip route add default dev eth0");
        fs::write(reader.bed.root(host).unwrap().join("etc/standin/pod.yaml"), blocks(&page)[0].1).unwrap();
    }
    let (first, others) = page.split_once("## 3. Add the other hosts").unwrap();
    let (others, result) = others.split_once("Adding the two nodes does not itself move").unwrap();
    reader.follow_text(first);
    // The controller manager would create this account.
    reader.on(3, &format!("{KUBECTL} -n kube-system create serviceaccount default"));
    reader.on(3, &format!("{KUBECTL} create --dry-run=server --validate=strict -f /etc/standin/pod.yaml"));

    for host in [1, 2] {
        let own = format!("--apiserver-advertise-address 10.0.0.{}", host + 1);
        reader.on(host, &format!("kubeadm join --control-plane-endpoint 10.0.0.10:6443 {own}"));
        reader.on(host, "until curl -fsk --noproxy '*' https://127.0.0.1:6443/readyz; do sleep 0.5; done");
    }
    reader.follow_text(others);
    for host in [1, 2] {
        reader.on(host, "kubelet");
    }
    reader.follow_text(result);
    reader.wait_until_healthy();

    reader.on(0, "kill -KILL $(cat /run/apiserver.pid)");
    let read = format!(
        "# On 10.0.0.4\n{KUBECTL} --request-timeout 2s -n kube-system get serviceaccount default -o name"
    );
    reader.run(&read, Some("serviceaccount/default\n"));
    reader.run("# On 10.0.0.2\nstandin status", Some("0     10.0.0.1  0 … check apiserver is down…\n"));
}
