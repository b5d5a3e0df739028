//! Which certificates an HTTPS check accepts, and how it explains a refusal.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fs, io};

use standin_cluster::HttpProbe;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{Resumption, WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::{ActiveKeyExchange, CryptoProvider, SupportedKxGroup, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, Error, NamedGroup,
    RootCertStore, SignatureScheme,
};

use crate::os::blocking::on_file;
use crate::os::mutex::lock;
use crate::runtime::jobs::files::read_now;

/// Where Debian, Red Hat, SUSE and Alpine keep the system's certificate authorities.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// A CA file is read again after this time, so that a new one takes effect without a reload.
const REREAD_AFTER: Duration = Duration::from_secs(10);

pub(super) async fn connector(probe: &HttpProbe) -> Result<TlsConnector, String> {
    static RECENT: Mutex<BTreeMap<Option<String>, (Instant, TlsConnector)>> = Mutex::new(BTreeMap::new());
    if probe.insecure {
        return connector_with(default_provider(), Verifier(None));
    }
    lock(&RECENT).retain(|_, (read, _)| read.elapsed() < REREAD_AFTER);
    if let Some((_, connector)) = lock(&RECENT).get(&probe.ca_file) {
        return Ok(connector.clone());
    }
    let file = probe.ca_file.clone();
    let path = Path::new(probe.ca_file.as_deref().unwrap_or(SYSTEM_BUNDLES[0]));
    let trusted = on_file(path, move |_| Trusted::read(file.as_deref())).await;
    let connector =
        connector_with(default_provider(), Verifier(Some(trusted.map_err(|error| error.to_string())??)))?;
    lock(&RECENT).insert(probe.ca_file.clone(), (Instant::now(), connector.clone()));
    Ok(connector)
}

/// For a second attempt without verification: with TLS 1.2, a server uses a P-521 key only if the client lists that curve.
/// The first attempt omits it, because a server might also choose it for the key exchange.
pub(super) fn p521_connector() -> Result<TlsConnector, String> {
    let mut provider = default_provider();
    provider.kx_groups.push(&ListedP521);
    connector_with(provider, Verifier(None))
}

#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but AWS-LC is a large C library to ship"
)]
pub(super) fn default_provider() -> CryptoProvider {
    ring::default_provider()
}

#[derive(Debug)]
struct ListedP521;

impl SupportedKxGroup for ListedP521 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        Err(Error::General("no key exchange on P-521".into()))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

/// Whether the server has found nothing that it supports in the client's offer.
pub(super) fn is_offer_rejected(error: &io::Error) -> bool {
    use AlertDescription::{HandshakeFailure, InsufficientSecurity};
    matches!(cause(error), Some(Error::AlertReceived(HandshakeFailure | InsufficientSecurity)))
}

fn cause(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// Why a handshake has failed and what to do, where the library's own text does not say that.
pub(super) fn explain(error: &io::Error, insecure: bool) -> Option<&'static str> {
    Some(match cause(error) {
        _ if is_offer_rejected(error) && insecure => {
            "the server needs a cipher (such as CBC), a curve or a client certificate that this check lacks; use a \
             `command` with curl"
        }
        _ if is_offer_rejected(error) => {
            "the server has a P-521 key (set `verify = false`), or needs a cipher such as CBC or a client certificate \
             (use a `command` with curl)"
        }
        Some(Error::AlertReceived(AlertDescription::ProtocolVersion)) => {
            "the server supports neither TLS 1.2 nor 1.3; use a `command` with curl"
        }
        Some(Error::InvalidMessage(_)) => "the answer is not valid TLS; should the URL start with http://?",
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "the certificate's issuer is unknown (expected the authority that has signed it in `ca-file`, or \
             `verify = false`)"
        }
        Some(Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }))
            if presented.is_empty() =>
        {
            "the certificate has no subjectAltName, and a name in its CN does not count; reissue it, or set \
             `verify = false`"
        }
        // These are errors of webpki, whose type rustls does not export.
        Some(Error::InvalidCertificate(other)) => match format!("{other:?}") {
            name if name.contains("UnsupportedCertVersion") => {
                "the certificate is X.509 version 1; reissue it with a subjectAltName, or set `verify = false`"
            }
            name if name.contains("CaUsedAsEndEntity") => {
                "the certificate is self-signed or an authority's (expected it in `ca-file`, or `verify = false`)"
            }
            name if name.contains("UnsupportedSignatureAlgorithm") => {
                "this check cannot verify the certificate's signature (such as P-521 or SHA-1); set `verify = false`, \
                 or use a `command` with curl"
            }
            _ => return None,
        },
        _ => return None,
    })
}

fn connector_with(provider: CryptoProvider, verifier: Verifier) -> Result<TlsConnector, String> {
    let builder = ClientConfig::builder_with_provider(provider.into());
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    let mut config =
        builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth();
    // A resumed session would hide an expired certificate.
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config).into())
}

/// The certificates of a CA file.
#[derive(Debug)]
pub(super) struct Trusted {
    certificates: Vec<CertificateDer<'static>>,
    verifier: Arc<WebPkiServerVerifier>,
}

impl Trusted {
    /// Reads a CA file, or the system's. Blocks.
    pub(super) fn read(file: Option<&str>) -> Result<Self, String> {
        let file = file.or_else(|| SYSTEM_BUNDLES.into_iter().find(|bundle| Path::new(bundle).exists()));
        let file = file.ok_or("this host has no bundle of certificate authorities")?;
        // Opening a named pipe would block.
        let bytes = match fs::metadata(file).map(|found| found.is_file()) {
            Ok(false) => return Err(format!("{file} is not a regular file")),
            _ => read_now(file.as_ref()).map_err(|error| format!("cannot read {file}: {error}"))?,
        };
        let certificates = CertificateDer::pem_slice_iter(&bytes).collect::<Result<Vec<_>, _>>();
        let certificates = certificates.map_err(|_| format!("{file} has a damaged PEM section"))?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        let verifier =
            WebPkiServerVerifier::builder_with_provider(roots.into(), default_provider().into()).build();
        Ok(Self { certificates, verifier: verifier.map_err(|_| format!("{file} contains no certificate"))? })
    }
}

/// Accepts any server if it has no certificates to trust.
#[derive(Debug)]
struct Verifier(Option<Trusted>);

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(Trusted { certificates, verifier }) = &self.0 else {
            return Ok(ServerCertVerified::assertion());
        };
        match verifier.verify_server_cert(own, chain, name, ocsp, now) {
            // `openssl req -x509` marks a self-signed certificate as an authority, which webpki refuses for a server,
            // after it has checked the dates. Like curl, accept it if the CA file has this very certificate.
            Err(Error::InvalidCertificate(CertificateError::Other(_))) if certificates.contains(own) => {
                verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(trusted) = &self.0 else { return Ok(HandshakeSignatureValid::assertion()) };
        trusted.verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(trusted) = &self.0 else { return Ok(HandshakeSignatureValid::assertion()) };
        trusted.verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = default_provider().signature_verification_algorithms.supported_schemes();
        // ring cannot verify these.
        if self.0.is_none() {
            schemes.extend([SignatureScheme::ECDSA_NISTP521_SHA512, SignatureScheme::ED448]);
        }
        schemes
    }
}
