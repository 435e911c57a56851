//! Backups, restores and splits on a disk that is too small for them.

use quipu_testkit::{Run, Site, program, tool_command};

use crate::printed;

#[test]
#[ignore = "needs unshare"]
fn a_command_that_lacks_disk_space_says_so_and_changes_nothing() {
    let mut site = Site::start("paris", "");
    let mut client = site.client();
    let value = "v".repeat(50_000);
    for key in 0..20 {
        client.expect(&[(&format!("SET {key} {value}"), "+OK")]);
    }
    site.stop();

    // The small disk has a copy of the 1 MB of data.
    for (kilobytes, command, purpose) in [
        (1500, "backup small/new --data data", "the backup:"),
        (
            2500,
            "backup small/new --data small/data",
            "the backup and the server's next snapshot",
        ),
        (
            1500,
            "restore data --data small/new",
            "a copy of the backup",
        ),
        (
            2500,
            "restore data --data small/new --new-cluster",
            "the restore",
        ),
        (
            1500,
            "restore --data small/data --new-cluster",
            "the restore",
        ),
        (1500, "split --data small/data --ranges 2", "the new ranges"),
    ] {
        let script = format!(
            r#"mkdir -p small && mount -t tmpfs -o size={kilobytes}k none small && cp -r data small &&
            ! "$0" {command} && diff -r data small/data && test "$(ls small)" = data"#
        );
        let output = tool_command("unshare")
            .args(["--map-root-user", "--mount", "sh", "-c", &script])
            .arg(program())
            .current_dir(&site.dir)
            .run();

        let text = printed(&output);
        let cause = format!("not enough disk space for {purpose}");
        assert!(
            output.status.success() && text.contains(&cause),
            "{command}: {text}"
        );
    }
}
