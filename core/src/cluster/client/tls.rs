//! Encrypts the connections to name servers and brokers, which accept TLS on their usual ports.

use std::collections::VecDeque;
use std::fmt::Display;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, InconsistentKeys, RootCertStore};

use super::certificates::{Trusted, Verifier};
use crate::cluster::address::Address;
use crate::files::text;
use crate::protocol::remoting::Link;
use crate::runtime::error::{Error, Result};
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// The largest record of TLS has a little more.
const READ_BYTES: usize = 16 << 10;
const MACOS_AUTHORITIES: &str = "/etc/ssl/cert.pem";

#[derive(Debug)]
pub(super) struct Tls {
    config: Arc<ClientConfig>,
    /// The name that each certificate must have, in the place of its server's host.
    server_name: Option<ServerName<'static>>,
}

/// One thread may receive while another one sends. Neither holds the lock while it waits.
#[derive(Debug)]
pub(super) struct TlsLink {
    socket: Box<dyn Link>,
    /// The connection, and the bytes from the socket that it has not read yet.
    state: Mutex<(ClientConnection, VecDeque<u8>)>,
}

impl Tls {
    /// Reads the files that the address names. `None` if it does not ask for TLS.
    pub(super) fn of(address: &Address) -> Result<Option<Self>> {
        if !address.is_on("tls", false) {
            return Ok(None);
        }
        check_processor()?;
        let provider = Arc::new(rustls_graviola::default_provider());
        let algorithms = provider.signature_verification_algorithms;
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::new(Status::Internal, error.to_string()))?;
        let trusted = address.is_on("tls_verify", true).then(|| trusted(address)).transpose()?;
        let verifier = Arc::new(Verifier { trusted, algorithms });
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        let config = match (address.option("tls_cert_file"), address.option("tls_key_file")) {
            (None, None) => builder.with_no_client_auth(),
            (None, Some(_)) => return Err(illegal("tls_key_file", "it needs tls_cert_file")),
            (Some(path), key) => {
                let chain = certificates("tls_cert_file", path)?;
                let (name, path) = key.map_or(("tls_cert_file", path), |it| ("tls_key_file", it));
                let key = PrivateKeyDer::from_pem_slice(&read(name, path)?).map_err(|_| {
                    illegal(name, "it has no private key in PEM without a password")
                        .at_path(path)
                        .advise("`openssl pkey -in KEY -out NEW` removes a password")
                })?;
                let key = provider.key_provider.load_private_key(key);
                let own = CertifiedKey::new(chain, key.map_err(|error| illegal(name, error))?);
                // Only the server has to understand the certificate, which can be of version 1.
                if own.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
                    return Err(illegal(name, "its key is not that of the certificate"));
                }
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)))
            }
        };
        let name = |name: &str| ServerName::try_from(name.to_owned());
        let server_name = address.option("tls_server_name").map(name).transpose();
        let server_name = server_name.map_err(|error| illegal("tls_server_name", error))?;
        Ok(Some(Self { config: Arc::new(config), server_name }))
    }

    /// Makes the handshake on a socket whose reads have a short time limit.
    pub(super) fn connect(
        &self,
        address: &str,
        socket: Box<dyn Link>,
        timeout: Duration,
    ) -> io::Result<TlsLink> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let own_name = || ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        let name = self.server_name.clone().map_or_else(own_name, Ok).map_err(io::Error::other)?;
        let connection = ClientConnection::new(Arc::clone(&self.config), name);
        let mut connection = connection.map_err(io::Error::other)?;
        connection.set_buffer_limit(None);
        let link = TlsLink { socket, state: Mutex::new((connection, VecDeque::new())) };
        let begin = Instant::now();
        loop {
            link.send(&[], &[])?;
            if !link.state.lock().0.is_handshaking() {
                return Ok(link);
            }
            match link.advance() {
                Ok(true) => {}
                Ok(false) => {
                    return Err(io::Error::other("the server has ended the TLS handshake"));
                }
                Err(error) if !is_pause(&error) => return Err(error),
                Err(_) if begin.elapsed() < timeout => {}
                Err(_) => return Err(io::Error::other("the TLS handshake got no answer")),
            }
        }
    }
}

fn is_pause(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}

impl TlsLink {
    /// Gives the connection more bytes. Returns false at the end of the socket.
    fn advance(&self) -> io::Result<bool> {
        if self.state.lock().1.is_empty() {
            let mut bytes = [0; READ_BYTES];
            let count = self.socket.receive(&mut bytes)?;
            self.state.lock().1.extend(bytes.iter().take(count));
        }
        let (connection, unread) = &mut *self.state.lock();
        let count = connection.read_tls(unread)?;
        connection.process_new_packets().map_err(io::Error::other)?;
        Ok(count > 0)
    }
}

impl Link for TlsLink {
    fn receive(&self, bytes: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.state.lock().0.reader().read(bytes);
            match read {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
            // The frames have lengths, so no cut goes unnoticed.
            if !self.advance()? {
                return Ok(0);
            }
        }
    }

    /// The caller lets only one thread send at a time.
    fn send(&self, head: &[u8], body: &[u8]) -> io::Result<()> {
        let mut state = self.state.lock();
        let mut records = Vec::new();
        [head, body].into_iter().try_for_each(|part| state.0.writer().write_all(part))?;
        while state.0.wants_write() {
            state.0.write_tls(&mut records)?;
        }
        drop(state);
        self.socket.send(&records, &[])
    }

    fn close(&self) {
        self.socket.close();
    }
}

/// Those of `tls_ca_file`, or else those of the system.
fn trusted(address: &Address) -> Result<Trusted> {
    let of_system = openssl_probe::probe().cert_file.unwrap_or_else(|| MACOS_AUTHORITIES.into());
    let of_system = of_system.to_string_lossy();
    let found = certificates("tls_ca_file", address.option("tls_ca_file").unwrap_or(&of_system))?;
    let mut authorities = RootCertStore::empty();
    match authorities.add_parsable_certificates(found.clone()) {
        (0, _) => Err(illegal("tls_ca_file", "it must name a file with a certificate authority")),
        _ => Ok(Trusted { authorities, certificates: found }),
    }
}

fn certificates(name: &str, path: &str) -> Result<Vec<CertificateDer<'static>>> {
    let bytes = read(name, path)?;
    let found: std::result::Result<Vec<_>, pem::Error> =
        CertificateDer::pem_slice_iter(&bytes).collect();
    let found = found.ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| illegal(name, "it has no certificate in PEM").at_path(path))
}

fn read(name: &str, path: &str) -> Result<Vec<u8>> {
    let failed = |source| Error::io(format!("cannot read {name}"), source).at_path(path);
    let bytes = std::fs::read(path).map_err(failed)?;
    Ok(text::decode(&bytes).into_owned())
}

fn illegal(name: &str, why: impl Display) -> Error {
    Error::new(Status::InvalidArgument, format!("the option {name} is wrong: {why}"))
}

/// The cryptography would panic without these instructions.
fn check_processor() -> Result<()> {
    #[cfg(target_arch = "aarch64")]
    let (has_all, names) = {
        use std::arch::is_aarch64_feature_detected as has;
        (has!("neon") && has!("aes") && has!("pmull") && has!("sha2"), "AES, PMULL and SHA2")
    };
    #[cfg(target_arch = "x86_64")]
    let (has_all, names) = {
        use std::arch::is_x86_feature_detected as has;
        let has_ciphers = has!("aes") && has!("pclmulqdq") && has!("avx2");
        (has_ciphers && has!("bmi1") && has!("bmi2") && has!("adx"), "AES, AVX2, BMI2 and ADX")
    };
    let what = || Error::new(Status::Unsupported, format!("TLS needs a processor with {names}"));
    has_all.ok_or_else(what)
}
