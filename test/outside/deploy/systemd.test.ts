// The systemd unit, in a container that is booted by the systemd of this machine. Tidegate is installed there from its
// packed tarballs, by the commands of docs/operations.md.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { Terminal } from "tidegate-test-support/terminal";
import { test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";

const UNIT = fileURLToPath(new URL("../../../deploy/tidegate.service", import.meta.url));
const withoutSystemd = !existsSync("/usr/lib/systemd/systemd");
/** Only root can start containers. */
const withoutRoot = process.getuid?.() !== 0;

test("the template has each line of the unit", () => {
  const linesOf = (file: string) => readFileSync(file, "utf8").match(/^(?!#|Description).+/gm)!;
  const template = linesOf(UNIT.replace(".service", "@.service"));

  const missing = linesOf(UNIT).filter((line) => !template.includes(line));

  assert.deepEqual(missing, []);
});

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
Environment=HOME=/admin
ExecStart=/bin/sh -eux /steps.sh
StandardOutput=file:/output
StandardError=file:/output
`;

// The page's commands: the first block packs a clone, and the others run on the server. Two of these are taken out,
// because the steps need them later: the last one, which finds an outage, and the one for the template.
const [PACK, ...ON_SERVER] = codeBlocks("docs/operations.md")
  .filter(({ language, flags }) => language === "sh" && flags.test?.includes("systemd"))
  // The steps run as root. The check is repeated, because Redis may time out on a busy machine.
  .map(({ code }) =>
    code.replaceAll("sudo ", "").replace(/^tidegate check.*/m, "until $&; do :; done"),
  );
const FIND_OUTAGE = ON_SERVER.pop();
const templateIndex = ON_SERVER.findIndex((code) => code.includes("tidegate@"));
const [ALL_CORES] = ON_SERVER.splice(templateIndex, 1);

/** The script that runs in the container. A line that begins with a colon is a heading, which shows in the trace. */
const STEPS = `
trap 'journalctl --unit=tidegate\\* --no-pager' EXIT
fails() { if "$@"; then exit 1; fi; }

: The commands of the page install, start and upgrade the service, and find an outage of Redis
/debian/bin/redis-server --user tidegate on '>PASSWORD' '~*' +@all &
cd /admin
for file in *.tgz; do cp $file \${file%%-[0-9]*}-NEW.tgz; done
${ON_SERVER.join("")}

: Instances of the template replace the service, share its ports, and keep a folder each
${ALL_CORES}
systemd-analyze verify tidegate@8082.service
fails systemctl is-active tidegate
test "$(grep -c ':1F9[01] 00000000:0000 0A' /proc/net/tcp)" = 4
tidegate ready --url http://127.0.0.1:8083
until tidegate nodes | grep ':8083  *ready'; do :; done
ls -d /var/lib/tidegate/port-8082 /var/lib/tidegate/port-8083
systemctl reload tidegate@8083
systemctl stop tidegate@8082
until tidegate check api user:43; do :; done
systemctl start tidegate
fails systemctl is-active tidegate@8083

kill -KILL $!
until ${FIND_OUTAGE} do fails tidegate check login user:1; done
systemctl stop tidegate
echo '${CONFIGURATION}' > /etc/tidegate/tidegate.yaml
echo TIDEGATE_PEERS_SECRET=at-least-16-characters > /etc/tidegate/secrets.env

: The service reads a file through a group, as it would read a key
echo tidegate-keys:x:4242: >> /etc/group
chgrp 4242 /etc/tidegate/tidegate.yaml
chmod 640 /etc/tidegate/tidegate.yaml
mkdir /etc/systemd/system/tidegate.service.d
echo '${codeBlocks("docs/operations.md").find(({ language }) => language === "ini")!.code}' \
  > /etc/systemd/system/tidegate.service.d/override.conf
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

/** Writes the few files that the container needs to boot and to run the steps. */
function writeSystem(root: string): void {
  chmodSync(root, 0o755);
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  };

  for (const name of ["bin", "sbin", "lib", "lib64"]) symlinkSync(`usr/${name}`, join(root, name));
  write("etc/os-release", readFileSync("/etc/os-release", "utf8"));
  // Without this file systemd asks the user to set up a new machine.
  write("etc/machine-id", "");
  write("etc/hosts", "127.0.0.1 localhost redis.example.com\n");
  write("etc/systemd/system/steps.service", STEPS_UNIT);
  write("steps.sh", STEPS);
}

test("the service runs under systemd", { skip: withoutSystemd || withoutRoot }, async (context) => {
  const root = temporaryFolder("systemd");
  writeSystem(root);

  const clone = new Terminal();
  context.onTestFinished(() => clone.stop());
  clone.linkRepository();
  await clone.run(PACK!);
  // The container has no network. A first installation fills the cache of its npm.
  await clone.run(`
    mkdir -p ${root}/admin ${root}/local/bin
    cp *.tgz deploy/tidegate*.service ${root}/admin
    npm install --prefix first --ignore-scripts --cache ${root}/admin/.npm ./*.tgz
    (umask 077; printf 'offline=true\\nregistry=%s' "$(npm config get registry)" > ${root}/admin/.npmrc)
    ln -s /node/node ${root}/local/bin/node
    ln -s /npm/bin/npm-cli.js ${root}/local/bin/npm`);

  // The container has the programs of this machine, and the Node, npm and Redis of this test.
  const programs = [
    "--bind-ro=/usr",
    `--bind=${root}/local:/usr/local`,
    `--bind-ro=${dirname(process.execPath)}:/node`,
    `--bind-ro=${join(process.env.npm_execpath!, "../..")}:/npm`,
    `--bind-ro=${ROOT}node_modules/.cache/debian:/debian`,
  ];
  const settings = ["--quiet", "--register=no", "--keep-unit", "--private-network"];
  const boot = ["--boot", `--directory=${root}`, "--", "--unit=steps.service", "--show-status=no"];
  const args = [...settings, ...programs, ...boot];
  const { stdout } = spawnSync("systemd-nspawn", args, { encoding: "utf8", timeout: 240_000 });

  const output = join(root, "output");
  const steps = existsSync(output) ? readFileSync(output, "utf8") : "";
  assert.match(steps, /^\+ : passed$/m, `${stdout}\n${steps}`);
});
