//! A `swtpm` process on a Unix socket. The tests of whole nodes use this file too.

use std::{
    fs,
    os::unix::net::UnixStream,
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};
use tempfile::TempDir;

pub(crate) struct SoftwareTpm {
    process: Child,
    pub(crate) dir: TempDir,
}

impl SoftwareTpm {
    /// With `maker`, the TPM gets a certificate from an authority that `swtpm_localca` creates in
    /// that directory, as `issuer.pem`.
    pub(crate) fn start(maker: Option<&Path>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        if let Some(maker) = maker {
            manufacture(dir.path(), maker);
        }
        let args = "socket --tpm2 --tpmstate dir=. --flags not-need-init,startup-clear \
                    --server type=unixio,path=tpm --ctrl type=unixio,path=tpm.ctrl";
        let mut command = Command::new("swtpm");
        command.args(args.split(' ')).current_dir(&dir).stderr(Stdio::null());
        let mut tpm = Self { process: command.spawn().unwrap(), dir };
        for socket in ["tpm", "tpm.ctrl"] {
            while UnixStream::connect(tpm.dir.path().join(socket)).is_err() {
                assert_eq!(tpm.process.try_wait().unwrap(), None);
                std::thread::sleep(Duration::from_millis(10));
            }
        }
        tpm
    }

    pub(crate) fn tcti(&self) -> String {
        format!("swtpm:path={}/tpm", self.dir.path().display())
    }

    /// Changes a boot value, as another kernel would.
    pub(crate) fn measure(&self, pcr: u8) {
        self.tool(&format!("pcrextend {pcr}:sha256={}", "ab".repeat(32)));
    }

    pub(crate) fn tool(&self, line: &str) -> String {
        let mut command = Command::new("tpm2");
        command.args(line.split(' ')).env("TPM2TOOLS_TCTI", self.tcti()).current_dir(&self.dir);
        output_of(&mut command)
    }
}

impl Drop for SoftwareTpm {
    fn drop(&mut self) {
        self.process.kill().and_then(|()| self.process.wait()).unwrap();
    }
}

fn manufacture(state: &Path, maker: &Path) {
    let at = maker.display();
    let authority = format!(
        "statedir = {at}\nsigningkey = {at}/issuer.key\nissuercert = {at}/issuer.pem\n\
         certserial = {at}/serial\n"
    );
    let setup = format!(
        "create_certs_tool = swtpm_localca\ncreate_certs_tool_config = {at}/authority\n\
         create_certs_tool_options = {at}/options\n"
    );
    for (name, text) in [("authority", &*authority), ("setup", &setup), ("options", "")] {
        fs::write(maker.join(name), text).unwrap();
    }
    let mut command = Command::new("swtpm_setup");
    command.args(["--tpm2", "--create-ek-cert", "--pcr-banks", "sha256", "--tpmstate"]).arg(state);
    output_of(command.arg("--config").arg(maker.join("setup")));
}

fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}
