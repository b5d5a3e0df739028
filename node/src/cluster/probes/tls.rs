//! Which certificates an HTTPS check accepts.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use standin_core::cluster::HttpProbe;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{Resumption, WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::ring::default_provider;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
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
        return connector_with(Verifier(None));
    }
    lock(&RECENT).retain(|_, (read, _)| read.elapsed() < REREAD_AFTER);
    if let Some((_, connector)) = lock(&RECENT).get(&probe.ca_file) {
        return Ok(connector.clone());
    }
    let file = probe.ca_file.clone();
    let path = Path::new(probe.ca_file.as_deref().unwrap_or(SYSTEM_BUNDLES[0]));
    let trusted = on_file(path, move |_| Trusted::read(file.as_deref())).await;
    let connector = connector_with(Verifier(Some(trusted.map_err(|error| error.to_string())??)))?;
    lock(&RECENT).insert(probe.ca_file.clone(), (Instant::now(), connector.clone()));
    Ok(connector)
}

fn connector_with(verifier: Verifier) -> Result<TlsConnector, String> {
    let builder = ClientConfig::builder_with_provider(default_provider().into());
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
        default_provider().signature_verification_algorithms.supported_schemes()
    }
}
