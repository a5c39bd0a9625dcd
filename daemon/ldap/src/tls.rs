//! TLS certificate verification for LDAP servers.
//!
//! A server has to present a certificate that a trusted certificate authority (CA) has signed, or
//! one that the operator has configured itself (certificate pinning). A pinned certificate may be
//! self-signed, be marked as that of a CA, or have version 1 of X.509, as `openssl` creates them
//! and `ldapsearch` accepts them. The server still has to prove that it has the private key, and
//! the host name and the validity period are checked. There is no option to disable the
//! verification.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature_with_raw_key};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::{ASN1Time, FromDer, X509Version};

use super::DirectoryError;

/// Reference to the instructions for creating certificates.
const MANUAL: &str = "/usr/share/doc/clusterd/docs/ldap.md shows how to make one";

/// Maximum size of a file with certificates, in bytes.
const MAX_FILE_SIZE: usize = 16 << 20;

/// Why the server certificate was rejected, as an explanation for operators.
pub(super) type Reason = Arc<OnceLock<String>>;

/// The certificates of a PEM file, or the one of a DER file.
fn certificates(content: &[u8]) -> Result<Vec<CertificateDer<'static>>, pem::Error> {
    if X509Certificate::from_der(content).is_ok() {
        return Ok(vec![content.to_vec().into()]);
    }
    let text = content.strip_prefix("\u{feff}".as_bytes()).unwrap_or(content);
    CertificateDer::pem_slice_iter(text).collect()
}

/// TLS configuration that trusts the certificates in `file`, or those of the system.
pub(super) fn config(file: Option<&Path>) -> Result<(Arc<ClientConfig>, Reason), DirectoryError> {
    let mut roots = RootCertStore::empty();
    let mut named = Vec::new();
    match file {
        Some(file) => {
            let why = |error: &dyn core::fmt::Display| {
                DirectoryError::Certificates(format!("certificates {}: {error}", file.display()))
            };
            let content = text::read_file(file, MAX_FILE_SIZE).map_err(|error| why(&error))?;
            for certificate in certificates(&content).map_err(|error| why(&error))? {
                roots.add(certificate.clone()).map_err(|error| why(&error))?;
                named.push(certificate);
            }
            if roots.is_empty() {
                return Err(why(&"the file contains none"));
            }
        }
        None => {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
    }
    if roots.is_empty() {
        let why = "this host trusts no certificate authority: install ca-certificates, or name \
                   certificates by COROSYNC_LDAP_CACERT";
        return Err(DirectoryError::Certificates(why.to_owned()));
    }
    let failed = |error: &dyn core::fmt::Display| DirectoryError::Certificates(error.to_string());
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let chains = WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
    let chains = chains.build().map_err(|error| failed(&error))?;
    let reason = Reason::default();
    let judge = Verifier { named, chains, provider: Arc::clone(&provider), reason: reason.clone() };
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| failed(&error))?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(judge));
    Ok((Arc::new(builder.with_no_client_auth()), reason))
}

/// Verifier for pinned certificates and for certificate chains.
#[derive(Debug)]
struct Verifier {
    /// Certificates in the file of the operator.
    named: Vec<CertificateDer<'static>>,
    /// Verifier for certificates that a CA has signed.
    chains: Arc<WebPkiServerVerifier>,
    provider: Arc<CryptoProvider>,
    reason: Reason,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let judged = if self.named.contains(end_entity) {
            verify_pinned(end_entity, server_name, now)
        } else {
            let chains = &self.chains;
            chains.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
        };
        judged.inspect_err(|error| {
            if let Some(reason) = explain(end_entity, server_name, error) {
                // Fails if a reason is set already. The first one belongs to this connection.
                let _ = self.reason.set(reason);
            }
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        let parsed = parse(certificate)?;
        if parsed.version() != X509Version::V1 {
            return verify_tls12_signature(message, certificate, signed, algorithms);
        }
        let key = parsed.public_key();
        let oid = key.algorithm.algorithm.as_bytes();
        // An algorithm identifier begins with the type, length and content of its OID.
        let is_of_key = |identifier: &[u8]| {
            identifier.split_first_chunk().is_some_and(|([kind, size], rest)| {
                *kind == 6 && usize::from(*size) == oid.len() && rest.starts_with(oid)
            })
        };
        let fitting = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut fitting = fitting.flat_map(|(_, algorithms)| algorithms.iter());
        let is_valid = fitting.any(|algorithm| {
            let content = &key.subject_public_key.data;
            is_of_key(&algorithm.public_key_alg_id())
                && algorithm.verify_signature(content, message, signed.signature()).is_ok()
        });
        if is_valid {
            return Ok(HandshakeSignatureValid::assertion());
        }
        Err(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        let parsed = parse(certificate)?;
        let key = SubjectPublicKeyInfoDer::from(parsed.public_key().raw);
        verify_tls13_signature_with_raw_key(message, &key, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

fn parse<'c>(certificate: &'c CertificateDer<'_>) -> Result<X509Certificate<'c>, Error> {
    let parsed = X509Certificate::from_der(certificate);
    parsed.map(|(_, parsed)| parsed).map_err(|_| CertificateError::BadEncoding.into())
}

/// Verifies a pinned certificate: the validity period and the host name, not the issuer.
fn verify_pinned(
    certificate: &CertificateDer<'_>,
    server: &ServerName<'_>,
    now: UnixTime,
) -> Result<ServerCertVerified, Error> {
    let parsed = parse(certificate)?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    let now = ASN1Time::from_timestamp(now).map_err(|_| CertificateError::BadEncoding)?;
    let validity = parsed.validity();
    if now < validity.not_before {
        return Err(CertificateError::NotValidYet.into());
    }
    if now > validity.not_after {
        return Err(CertificateError::Expired.into());
    }
    if has_names(&parsed) {
        let certificate = rustls::server::ParsedCertificate::try_from(certificate)?;
        rustls::client::verify_server_name(&certificate, server)?;
    } else if !common_name(&parsed).eq_ignore_ascii_case(&server.to_str()) {
        return Err(CertificateError::NotValidForName.into());
    }
    Ok(ServerCertVerified::assertion())
}

/// Whether the certificate has the extension `subjectAltName`.
fn has_names(certificate: &X509Certificate<'_>) -> bool {
    certificate.subject_alternative_name().is_ok_and(|names| names.is_some())
}

/// Common name of the subject, which older software uses as the host name.
fn common_name<'c>(certificate: &'c X509Certificate<'_>) -> &'c str {
    let mut names = certificate.subject().iter_common_name();
    names.next().and_then(|name| name.as_str().ok()).unwrap_or_default()
}

/// Explains a rejected certificate where the error of the TLS library does not help operators.
fn explain(
    certificate: &CertificateDer<'_>,
    server: &ServerName<'_>,
    error: &Error,
) -> Option<String> {
    let Error::InvalidCertificate(why) = error else { return None };
    let is_named_otherwise = matches!(
        why,
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
    );
    let is_unproven = matches!(
        why,
        CertificateError::UnknownIssuer
            | CertificateError::BadEncoding
            | CertificateError::Other(_)
    );
    let parsed = parse(certificate).ok()?;
    let what = if is_named_otherwise && !has_names(&parsed) {
        let (name, own) = (server.to_str(), common_name(&parsed));
        format!("the server's certificate is for \"{own}\", and has no subjectAltName for {name}")
    } else if !is_unproven {
        return None;
    } else if parsed.subject() == parsed.issuer() {
        "the server's certificate is signed by itself. If it is the right one, copy it here and \
         name the file by COROSYNC_LDAP_CACERT"
            .to_owned()
    } else if parsed.version() == X509Version::V1 {
        "the server's certificate has version 1 of X.509, which has no place for names. Name a \
         copy of it by COROSYNC_LDAP_CACERT, or replace it"
            .to_owned()
    } else if parsed.is_ca() {
        "the server's certificate is that of a certificate authority, not of a server".to_owned()
    } else {
        return None;
    };
    Some(format!("{what}; {MANUAL}"))
}
