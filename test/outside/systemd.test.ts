// The systemd unit, in a container that is booted by the systemd of this machine. Tidegate is installed there from its
// packed tarballs, as docs/operations.md describes it.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { codeBlocks } from "../support/code-blocks.ts";
import { userEnvironment as env, packPackages } from "../support/packed.ts";

const UNIT = fileURLToPath(new URL("../../deploy/tidegate.service", import.meta.url));
const withoutSystemd = !existsSync("/usr/lib/systemd/systemd") && "this machine has no systemd";
const withoutRoot = process.getuid?.() !== 0 && "only root can start containers";

test("the unit is exposed little, as systemd rates it", { skip: withoutSystemd }, () => {
  // Of 100, less is better. Most of it is the network, which the service needs.
  const args = ["security", "--offline=true", "--threshold=15", "--no-pager", UNIT];
  const { status, stdout, stderr } = spawnSync("systemd-analyze", args, { encoding: "utf8" });
  assert.equal(status, 0, `${stdout}${stderr}`);
});

/** Gossip needs the most of the system: it resolves names, and looks for the address of this machine. */
const CONFIGURATION = `
host: 0.0.0.0
coordination: gossip
peers:
  members: [localhost]
policies:
  login:
    limits:
      - { algorithm: token-bucket, capacity: 1, refill: 1/1h }
`;

/** Runs the steps below, and ends the container. */
const STEPS_UNIT = `
[Unit]
DefaultDependencies=no
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
Environment=PATH=/node:/usr/bin
ExecStart=/bin/sh -eux /steps.sh
StandardOutput=file:/output
StandardError=file:/output
`;

const STEPS = `
trap 'journalctl --unit=tidegate --no-pager' EXIT
fails() { if "$@"; then exit 1; fi; }
PATH=$PATH:/opt/tidegate/current/node_modules/.bin

: The service reads a file through a group, as it would read a key
echo tidegate-keys:x:4242: >> /etc/group
chgrp 4242 /etc/tidegate/tidegate.yaml
chmod 640 /etc/tidegate/tidegate.yaml
echo '${codeBlocks("docs/operations.md").find(({ language }) => language === "ini")!.code}' \
  >> /etc/systemd/system/tidegate.service.d/node.conf
systemctl daemon-reload

systemd-analyze verify tidegate.service
systemctl start tidegate
tidegate ready
tidegate check login user:42
fails tidegate check login user:42
fails test "$(ps -o uid= -p "$(systemctl show -P MainPID tidegate)")" -eq 0

: A reload applies the file in the same process, and reports a wrong one
pid=$(systemctl show -P MainPID tidegate)
sed -i 's/capacity: 1,/capacity: many,/' /etc/tidegate/tidegate.yaml
fails systemctl reload tidegate
sed -i 's/capacity: many,/capacity: 7,/' /etc/tidegate/tidegate.yaml
systemctl reload tidegate
until tidegate check login user:1 --peek | grep 'of 7'; do :; done
test "$(systemctl show -P MainPID tidegate)" = "$pid"
tidegate block login user:7 --reason test

: A service that was killed is started again
systemctl kill --signal=KILL tidegate
until tidegate ready; do :; done
tidegate override list | grep user:7

: A service that is stopped ends by itself
systemctl stop tidegate
test "$(systemctl show -P ExecMainStatus tidegate)" = 0

: A wrong configuration is reported by the start, and not tried again
echo 'policies: {}' > /etc/tidegate/tidegate.yaml
fails systemctl start tidegate
test "$(systemctl is-failed tidegate)" = failed
systemctl status --no-pager --full tidegate | grep 'policies must have at least one policy'
: passed
`;

test("the service runs under systemd", { skip: withoutSystemd || withoutRoot }, async (context) => {
  const root = mkdtempSync(join(tmpdir(), "tidegate-systemd-"));
  context.after(() => rmSync(root, { recursive: true, force: true }));
  chmodSync(root, 0o755);
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  };
  for (const name of ["bin", "sbin", "lib", "lib64"]) symlinkSync(`usr/${name}`, join(root, name));
  write("etc/os-release", readFileSync("/etc/os-release", "utf8"));
  // Without this file systemd asks the user to set up a new machine.
  write("etc/machine-id", "");
  write("etc/systemd/system/steps.service", STEPS_UNIT);
  write("steps.sh", STEPS);

  const version = join(root, "opt", "tidegate", "0.1.0");
  mkdirSync(version, { recursive: true });
  const tarballs = [...(await packPackages(version)).values()];
  const install = ["install", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline"];
  execFileSync("npm", [...install, "--prefix", version, ...tarballs], { env, stdio: "pipe" });
  symlinkSync("0.1.0", join(root, "opt", "tidegate", "current"));
  write("etc/tidegate/tidegate.yaml", CONFIGURATION);
  write("etc/tidegate/secrets.env", "TIDEGATE_PEERS_SECRET=at-least-16-characters\n");
  copyFileSync(UNIT, join(root, "etc", "systemd", "system", "tidegate.service"));
  const nodePath = "[Service]\nEnvironment=PATH=/node:/usr/bin\n";
  write("etc/systemd/system/tidegate.service.d/node.conf", nodePath);

  // The container has the programs of this machine, and the Node that runs this test.
  const node = `--bind-ro=${dirname(process.execPath)}:/node`;
  const settings = ["--quiet", "--register=no", "--keep-unit", "--private-network"];
  const boot = ["--boot", `--directory=${root}`, "--", "--unit=steps.service", "--show-status=no"];
  const args = [...settings, "--bind-ro=/usr", node, ...boot];
  const { stdout } = spawnSync("systemd-nspawn", args, { encoding: "utf8", timeout: 240_000 });
  const output = join(root, "output");
  const steps = existsSync(output) ? readFileSync(output, "utf8") : "";
  assert.match(steps, /^\+ : passed$/m, `${stdout}\n${steps}`);
});
