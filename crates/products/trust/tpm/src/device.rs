//! This machine's TPM, through `tpm2-tools`.
//!
//! Both keys are primary keys, which the TPM derives again whenever it is asked. So nothing is
//! stored in the TPM, and no file needs a backup.

use crate::{BootQuote, Error, PCRS, endorsement_key::is_credential, signing_key::ATTRIBUTES};
use data_encoding::HEXLOWER;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, DirBuilder, File},
    io::{self, ErrorKind},
    ops::RangeInclusive,
    os::unix::fs::DirBuilderExt,
    path::PathBuf,
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};
use x509_cert::der::{Reader, SliceReader};

/// Deriving an RSA key takes a chip many times longer than anything else.
const RSA_TIMEOUT_FACTOR: u32 = 8;
const POLL: Duration = Duration::from_millis(5);
/// The index at which makers store the certificate of the RSA endorsement key.
const CERTIFICATE_INDEX: u32 = 0x1C0_0002;
/// The certificates of its issuers follow each other in these indexes, and may span several.
const CHAIN_INDEXES: RangeInclusive<u32> = 0x1C0_0100..=0x1C0_01FF;
/// The operator's copy of a certificate that the maker keeps on its server.
const CERTIFICATE_FILE: &str = "ek.crt";
/// Verifiers accept an identity of 8 KiB.
const MAX_CERTIFICATE_BYTES: usize = 7 << 10;

/// The keys and the certificate that a TPM presents.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    #[serde(with = "serde_bytes")]
    pub endorsement_key: Vec<u8>,
    /// In DER, followed by the certificates of its issuers that the TPM stores. Empty if it has none.
    #[serde(with = "serde_bytes")]
    pub certificate: Vec<u8>,
    #[serde(with = "serde_bytes")]
    pub signing_key: Vec<u8>,
}

/// Every method blocks, and fails if the tools or the TPM are missing, refuse, or take too long.
pub struct Tpm {
    tcti: String,
    dir: PathBuf,
    holder: [u8; 32],
    timeout: Duration,
}

impl Tpm {
    /// `tcti` is the TPM's address, such as `device:/dev/tpmrm0`, and `dir` is for the tools' files.
    /// `holder` becomes the policy of the signing key, so each holder has a key that names it.
    /// `timeout` limits each run of a tool.
    pub fn new(tcti: String, dir: PathBuf, holder: [u8; 32], timeout: Duration) -> Self {
        Self { tcti, dir, holder, timeout }
    }

    pub fn identity(&mut self) -> Result<Identity, Error> {
        self.derive_signing_key()?;
        self.derive_endorsement_key()?;
        let certificate = self.certificates()?;
        let (endorsement_key, signing_key) = (self.read("ek.pub")?, self.read("ak.pub")?);
        Ok(Identity { endorsement_key, certificate, signing_key })
    }

    fn certificates(&self) -> Result<Vec<u8>, Error> {
        let listed = self.run("getcap handles-nv-index")?;
        let parse = |word: &str| u32::from_str_radix(word.strip_prefix("0x")?, 16).ok();
        let indexes: Vec<u32> = listed.split_whitespace().filter_map(parse).collect();
        let mut bytes = if self.dir.join(CERTIFICATE_FILE).exists() {
            let file = self.read(CERTIFICATE_FILE)?;
            CertificateDer::from_pem_slice(&file).map_or(file, |der| der.to_vec())
        } else if indexes.contains(&CERTIFICATE_INDEX) {
            self.read_index(CERTIFICATE_INDEX)?
        } else {
            return Ok(Vec::new());
        };
        // This drops the padding. The verifier reports a certificate that cannot be read.
        let first = SliceReader::new(&bytes).and_then(|mut reader| reader.tlv_bytes());
        let length = first.map_or(bytes.len(), <[u8]>::len);
        bytes.truncate(length);
        for index in indexes.into_iter().filter(|index| CHAIN_INDEXES.contains(index)) {
            match self.read_index(index) {
                Ok(part) => bytes.extend(part),
                // An unwritten or locked index must not prevent an enrolment by fingerprint. The
                // verifier names an issuer that it lacks.
                Err(Error::Tool { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        bytes.truncate(MAX_CERTIFICATE_BYTES);
        Ok(bytes)
    }

    fn read_index(&self, index: u32) -> Result<Vec<u8>, Error> {
        self.run(&format!("nvread {index:#x} -o index"))?;
        self.read("index")
    }

    /// Gives the secret of a [credential](crate::EndorsementKey::credential).
    pub fn activate(&mut self, credential: &[u8]) -> Result<Vec<u8>, Error> {
        if !is_credential(credential) {
            return Err(Error::Credential);
        }
        self.derive_signing_key()?;
        self.derive_endorsement_key()?;
        fs::write(self.dir.join("credential"), credential)?;
        // Each tool saves the session before it exits, and the kernel flushes only loaded ones.
        self.run("startauthsession --policy-session -S session")?;
        let activate =
            "activatecredential -Q -c ak.ctx -C ek.ctx -i credential -o secret -P session:session";
        let activated = self.run("policysecret -S session -c e").and_then(|_| self.run(activate));
        activated.and(self.end_session())?;
        self.read("secret")
    }

    pub fn quote(&mut self, challenge: &[u8; 32]) -> Result<BootQuote, Error> {
        self.derive_signing_key()?;
        let (pcrs, challenge) =
            (PCRS.map(|it| it.to_string()).join(","), HEXLOWER.encode(challenge));
        self.run(&format!(
            "quote -c ak.ctx -g sha256 -l sha256:{pcrs} -q {challenge} -m statement -s signature \
             -f plain -o values -F values"
        ))?;
        let (statement, signature) = (self.read("statement")?, self.read("signature")?);
        Ok(BootQuote { statement, signature, values: self.read("values")? })
    }

    fn derive_signing_key(&self) -> Result<(), Error> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
        // A process that was killed may have left one.
        self.end_session()?;
        fs::write(self.dir.join("policy"), self.holder)?;
        self.run(&format!(
            "createprimary -C e -g sha256 -G ecc256:ecdsa-sha256:null -a {ATTRIBUTES:#x} -L policy \
             -c ak.ctx -o ak.pub -f tss"
        ))?;
        Ok(())
    }

    /// Reuses the saved key, which the TPM accepts until the next boot.
    fn derive_endorsement_key(&self) -> Result<(), Error> {
        match self.run("readpublic -c ek.ctx -o ek.pub") {
            Err(Error::Tool { .. }) => self.run("createek -G rsa -c ek.ctx -u ek.pub").map(drop),
            read => read.map(drop),
        }
    }

    fn end_session(&self) -> Result<(), Error> {
        let file = self.dir.join("session");
        if !file.exists() {
            return Ok(());
        }
        match self.run_alone("flushcontext session") {
            // The TPM refuses a session that has ended already.
            Ok(_) | Err(Error::Tool { .. }) => Ok(fs::remove_file(file)?),
            Err(error) => Err(error),
        }
    }

    /// Runs a tool, and unloads the keys that it has loaded. Behind a resource manager, other
    /// programs' keys are out of reach.
    fn run(&self, line: &str) -> Result<String, Error> {
        let output = self.run_alone(line);
        let flushed = self.run_alone("flushcontext --transient-object");
        output.and_then(|output| flushed.and(Ok(output)))
    }

    fn run_alone(&self, line: &str) -> Result<String, Error> {
        let tool = line.split(' ').next().unwrap_or_default().to_string();
        let mut command = Command::new("tpm2");
        command.args(line.split(' ')).env("TPM2TOOLS_TCTI", &self.tcti).current_dir(&self.dir);
        let file = |name| File::create(self.dir.join(name));
        command.stdin(Stdio::null()).stdout(file("stdout")?).stderr(file("stderr")?);
        let child = command.spawn().map_err(|error| match error.kind() {
            ErrorKind::NotFound => Error::NoTools,
            _ => error.into(),
        })?;
        let factor = if tool == "createek" { RSA_TIMEOUT_FACTOR } else { 1 };
        let Some(status) = wait_or_kill(child, self.timeout * factor)? else {
            return Err(Error::Timeout(tool));
        };
        let output = self.read(if status.success() { "stdout" } else { "stderr" })?;
        let output = String::from_utf8_lossy(&output);
        if status.success() {
            return Ok(output.into());
        }
        if output.contains("Could not load tcti") {
            return Err(Error::NoTpm(self.tcti.clone()));
        }
        let cause = output.lines().find_map(|line| line.strip_prefix("ERROR: "));
        let cause = cause.or(output.lines().next());
        Err(Error::Tool { tool, message: cause.map_or_else(|| status.to_string(), String::from) })
    }

    fn read(&self, name: &str) -> Result<Vec<u8>, Error> {
        Ok(fs::read(self.dir.join(name))?)
    }
}

fn wait_or_kill(mut child: Child, timeout: Duration) -> io::Result<Option<ExitStatus>> {
    let started = Instant::now();
    while started.elapsed() < timeout {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        std::thread::sleep(POLL);
    }
    child.kill()?;
    child.wait().map(|_| None)
}
