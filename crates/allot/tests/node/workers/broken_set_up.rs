//! Breaks one part of the machine at a time. The set-up must name the cause, and the next attempt must get past it.

use std::fs;

use super::user::{CREATE, Laptop, ORDINARY_USER, as_root};

const TOOLS: &str = "$HOME/.local/share/allot-assets/tools";
const REGISTRY_SETTINGS: &str = "/etc/containerd/certs.d/docker.io/hosts.toml";
const BROKEN_PLUGIN: &str = r#"echo '{"code": 999, "msg": "no route today"}'; exit 1"#;
/// runc writes its errors to the file after `--log`.
const BROKEN_RUNC: &str =
    r#"[ "$3" = --log ] && echo '{"level": "error", "msg": "no containers today"}' > "$4"; exit 1"#;
/// No signal to the process group reaches this pasta, as under Ubuntu's AppArmor profile.
const DEAF_PASTA: &str = r#"printf '#!/bin/sh\nsetsid /usr/bin/pasta "$@" & wait\n' > bin/pasta; chmod 755 bin/pasta"#;

impl Laptop {
    /// Asserts that the set-up fails by itself, and that both it and `allot doctor` quote the cause.
    #[track_caller]
    fn set_up_fails_with(&self, cause: &str) {
        self.command_fails_with(cause);
        let findings = self.run("allot doctor || true");
        assert!(findings.contains(cause), "{findings}");
    }

    #[track_caller]
    fn command_fails_with(&self, cause: &str) {
        let output = self.try_run(CREATE).expect_err(cause);
        let (_, error) = output.split_once("\nerror: ").expect(&output);
        assert!(error.contains(cause) && !error.contains("timed out after"), "{output}");
    }

    /// Replaces a downloaded program with a shell script.
    fn break_tool(&self, name: &str, script: &str) {
        self.run(&format!(
            "mv {TOOLS}/{name} $HOME/{name}
            cat > {TOOLS}/{name} << 'END'\n#!/bin/sh\n{script}\nEND
            chmod 755 {TOOLS}/{name}"
        ));
    }

    fn repair_tool(&self, name: &str) {
        self.run(&format!("mv $HOME/{name} {TOOLS}/{name}"));
    }
}

fn use_registry(server: &str) {
    fs::write(REGISTRY_SETTINGS, format!("server = \"http://{server}\"\n")).expect("the registry's settings");
}

#[test]
#[ignore = "soak(node): needs a sandbox with NODE_ADD_ONS=laptop"]
fn set_up_names_each_fault_and_recovers() {
    let Some(laptop) = Laptop::new(ORDINARY_USER, "laptop") else { return };
    let dir = laptop.dir.display();
    as_root(&format!("cd {dir}; {DEAF_PASTA}"));
    laptop.run("allot assets install; mkdir -m 700 $HOME/.local/share/allot");

    // This disk holds the platform and etcd, but not the node's images.
    let data = format!("{dir}/home/.local/share/allot");
    as_root(&format!(
        "mount --types tmpfs --options size=300m,uid={ORDINARY_USER},gid={ORDINARY_USER},mode=700 data {data}"
    ));
    laptop.command_fails_with("is full");
    // A restart of etcd releases its reserved log file for a moment.
    laptop.wait_for("allot doctor || true", "is full");
    laptop.break_tool("ptp", BROKEN_PLUGIN);
    as_root(&format!("mount --options remount,size=4g {data}"));

    laptop.run("allot down; allot up --detach");
    laptop.set_up_fails_with("no route today");
    laptop.repair_tool("ptp");

    laptop.break_tool("runc", BROKEN_RUNC);
    laptop.set_up_fails_with("no containers today");
    laptop.repair_tool("runc");

    use_registry("registry.test:5000");
    laptop.set_up_fails_with("lookup registry.test");
    // The download server has no images.
    use_registry("192.0.2.1:8000");
    laptop.set_up_fails_with(": not found");
    use_registry("192.0.2.1:5000");

    let created = laptop.run(CREATE);
    assert!(created.contains("Created cluster shop") && !created.contains("cannot pull"), "{created}");
    laptop.run("allot doctor; allot down");
    laptop.wait_for("cat /proc/[0-9]*/comm | grep -cE 'pasta|passt' || true", "0");
}
