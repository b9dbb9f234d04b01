//! An image task gives the same results in the plain box and under gVisor.

use crate::machine::{MIB, Machine, bytes_of, done, program, request, stdout};
use bytes::Bytes;
use futures::{FutureExt, future};
use objects::{Cid, Codec};
use protocol::{
    End, Input, NoResult,
    port::{Answer, InputReader, RunRequest, SpillDir, StoredInputs},
};
use std::{ops::Range, sync::Arc};

#[derive(Debug)]
struct Zeros;

impl InputReader for Zeros {
    fn read(&self, _file: Cid, range: Range<u64>) -> Answer<'static, Result<Bytes, NoResult>> {
        future::ready(Ok(vec![0; (range.end - range.start) as usize].into())).boxed()
    }
}

/// Adds the input `data/zeros`.
pub(crate) fn with_stored_input(
    machine: &Machine,
    size_bytes: u64,
    request: RunRequest,
) -> RunRequest {
    let stored = StoredInputs {
        reader: Arc::new(Zeros),
        own: vec![Input { name: "data/zeros".into(), cid: Cid::of(Codec::Raw, b""), size_bytes }],
        common: Arc::default(),
        stdin: None,
        spill_dir: SpillDir { path: machine.dir.path().into(), reserve_bytes: 0 },
    };
    RunRequest { stored: Some(stored), ..request }
}

pub(crate) async fn both_walls_show_the_same_machine() {
    let machine = Machine::new().await;
    let script = "echo $$ $(id -u) $(id -g) $(hostname) $PWD $HOME $WORD; cat /etc/hosts; \
                  stat -c '%u %a %Y' /app/text /in/a a; ls /sys /tmp; ls /; \
                  cat /app/text /dev/stdin; echo changed > /app/text; mkdir /new; rm /app/plain; \
                  echo kept > /tmp/file; cat /tmp/file > /dev/stdout; cp /app/text result; \
                  touch /in/a 2> /dev/null || echo read-only";
    let expected = "2 7 8 box /out /tmp given\n127.0.0.1 localhost box\n::1 localhost\n\
                    7 640 946684800\n7 755 946684800\n7 755 946684800\n/sys:\n\n/tmp:\n\
                    app\nbin\nbusybox\ndev\netc\nin\nout\nproc\nsys\ntmp\nfirst, stdin\nkept\nread-only\n";
    // The second round finds no change of the first.
    for runtime in machine.both_walls().iter().cycle().take(4) {
        let task = RunRequest {
            inputs: vec![("a".into(), "input".into())],
            stdin: Some(", stdin\n".into()),
            env: vec![("WORD".into(), "given".into())],
            ..machine.shell(script)
        };
        let result = runtime.run(task).await;
        assert_eq!(stdout(result.clone()), expected);
        assert_eq!(done(result).outputs, [("result".into(), "changed\n".into())]);
        let relative = request(bytes_of(program(machine.image, &["./plain"])));
        assert_eq!(stdout(runtime.run(relative).await), "without a first line\n");
    }
}

pub(crate) async fn large_inputs_can_change_and_large_outputs_stay_on_the_disk() {
    let machine = Machine::new().await;
    let script = "exec 3< data/zeros; echo end >> data/zeros; mv data moved; \
                  [ $(wc -c <&3) = $(($(wc -c < /in/data/zeros) + 4)) ]";
    for runtime in machine.both_walls() {
        let task = with_stored_input(&machine, 5 * MIB, machine.shell(script));
        let output = done(runtime.run(task).await);
        assert_eq!(output.end, End::Exit(0));
        let files = output.spilled.unwrap().outputs;
        let sizes: Vec<_> = files.iter().map(|(name, file)| (&**name, file.size_bytes)).collect();
        assert_eq!(sizes, [("moved/zeros", 5 * MIB + 4)]);
    }
}

pub(crate) async fn a_command_that_cannot_start_gives_127() {
    let machine = Machine::new().await;
    for runtime in machine.both_walls() {
        for (command, message) in [
            ("absent", "the command absent is not in the image, or its interpreter is not"),
            ("/app/text", "the entry /app/text cannot start: Permission denied (os error 13)"),
        ] {
            let task = request(bytes_of(program(machine.image, &[command])));
            let output = done(runtime.run(task).await);
            assert_eq!(output.end, End::Exit(127));
            assert_eq!(output.stderr, format!("polity: {message}\n"));
        }
    }
}

pub(crate) async fn a_task_chooses_its_exit_code_but_cannot_fail_gvisor() {
    let machine = Machine::new().await;
    for runtime in machine.both_walls() {
        // runsc itself fails with 128.
        for (script, code) in
            [("exit 128", 128), ("kill -9 $$", 137), ("kill -9 1; sleep 0.1; exit 5", 5)]
        {
            assert_eq!(done(runtime.run(machine.shell(script)).await).end, End::Exit(code));
        }
    }
}
