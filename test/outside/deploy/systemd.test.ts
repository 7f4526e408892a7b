// The systemd units in deploy/. The last test boots a container with the systemd of this machine, and installs Tidegate
// there from its packed tarballs, by the commands of docs/operations.md. A boot is slow, so all scenarios run in one
// shell script, each in the state that the one before has left. The script stops at the first command that fails, and
// the test then shows its trace.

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
import { type TestContext, test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";

const UNIT = fileURLToPath(new URL("../../../deploy/tidegate.service", import.meta.url));
const withoutSystemd = !existsSync("/usr/lib/systemd/systemd");
/** Only root can start containers. */
const withoutRoot = process.getuid?.() !== 0;

test("the template has each line of the unit", () => {
  // All lines but comments and the description.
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
access: { anonymous: { permissions: [check, reserve] } }
coordination: gossip
peers:
  members: [localhost]
policies:
  login:
    limits:
      - { algorithm: token-bucket, capacity: 1, refill: 1/1h }
`;

/** Runs the script with a trace (-x) into /output, and then ends the container. */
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

const PAGE_BLOCKS = codeBlocks("docs/operations.md");

/** The script runs as root, so it needs no sudo. It repeats a check, as Redis may time out on a busy machine. */
const adapt = (code: string) =>
  code.replaceAll("sudo ", "").replace(/^tidegate check.*/m, "until $&; do :; done");

const PAGE_COMMANDS = PAGE_BLOCKS.filter(
  ({ language, flags }) => language === "sh" && flags.test?.includes("systemd"),
).map(({ code }) => adapt(code));
const commandsWith = (text: string) => PAGE_COMMANDS.find((code) => code.includes(text))!;

const PACK = commandsWith("npm pack");
const START_INSTANCES = commandsWith("tidegate@");
const FIND_OUTAGE = commandsWith("journalctl");
/** All other commands, in the page's order. They install, configure, start, reload and upgrade the service. */
const INSTALL_AND_UPGRADE = PAGE_COMMANDS.filter(
  (code) => ![PACK, START_INSTANCES, FIND_OUTAGE].includes(code),
).join("");
/** The page's addition to the unit, which puts the service in the group tidegate-keys. */
const GROUP_OVERRIDE = PAGE_BLOCKS.find(({ language }) => language === "ini")!.code;

/** In /proc/net/tcp, a socket that listens (state 0A) on port 8080 or 8081 (1F90 and 1F91 in hex). */
const LISTENING_SOCKET = ":1F9[01] 00000000:0000 0A";

/** Shell commands by title, in the order in which they run. `until COMMAND; do :; done` waits for its success. */
const SCENARIOS = {
  "The commands of the page install, start and upgrade the service": `
    /debian/bin/redis-server --user tidegate on '>PASSWORD' '~*' +@all &
    redis_pid=$!
    cd /admin
    # The page upgrades to the version NEW, so copy each NAME-VERSION.tgz to NAME-NEW.tgz.
    for file in *.tgz; do cp $file \${file%%-[0-9]*}-NEW.tgz; done
    ${INSTALL_AND_UPGRADE}`,

  "Instances of the template replace the service, share its ports, and keep a folder each": `
    ${START_INSTANCES}
    systemd-analyze verify tidegate@8082.service
    fails systemctl is-active tidegate
    # Two instances listen on two ports each.
    test "$(grep -c '${LISTENING_SOCKET}' /proc/net/tcp)" = 4
    tidegate ready --url http://127.0.0.1:8083
    until tidegate nodes | grep ':8083  *ready'; do :; done
    ls -d /var/lib/tidegate/port-8082 /var/lib/tidegate/port-8083`,

  "One instance serves without the other, until the service replaces it": `
    systemctl reload tidegate@8083
    systemctl stop tidegate@8082
    until tidegate check api user:43; do :; done
    systemctl start tidegate
    fails systemctl is-active tidegate@8083`,

  "The command of the page finds an outage of Redis, during which logins are denied": `
    kill -KILL $redis_pid
    until ${FIND_OUTAGE} do fails tidegate check login user:1; done`,

  "The service is set up for gossip, with a file that it reads through a group, as it would read a key": `
    systemctl stop tidegate
    echo '${CONFIGURATION}' > /etc/tidegate/tidegate.yaml
    echo TIDEGATE_PEERS_SECRET=at-least-16-characters > /etc/tidegate/secrets.env
    echo tidegate-keys:x:4242: >> /etc/group
    chgrp 4242 /etc/tidegate/tidegate.yaml
    chmod 640 /etc/tidegate/tidegate.yaml
    mkdir /etc/systemd/system/tidegate.service.d
    echo '${GROUP_OVERRIDE}' > /etc/systemd/system/tidegate.service.d/override.conf
    systemctl daemon-reload`,

  "It enforces the capacity of 1 from that file, and does not run as root": `
    systemd-analyze verify tidegate.service
    systemctl start tidegate
    tidegate ready
    tidegate check login user:42
    fails tidegate check login user:42
    fails test "$(ps -o uid= -p "$(main_pid)")" -eq 0`,

  "A reload applies the file in the same process, and reports a wrong one": `
    pid=$(main_pid)
    sed -i 's/capacity: 1,/capacity: many,/' /etc/tidegate/tidegate.yaml
    fails systemctl reload tidegate
    sed -i 's/capacity: many,/capacity: 7,/' /etc/tidegate/tidegate.yaml
    systemctl reload tidegate
    until tidegate check login user:1 --peek | grep 'of 7'; do :; done
    test "$(main_pid)" = "$pid"`,

  "A service that was killed is started again, and still has its blocks": `
    tidegate block login user:7 --reason test
    systemctl kill --signal=KILL tidegate
    until tidegate ready; do :; done
    tidegate override list | grep user:7`,

  "A service that is stopped ends by itself": `
    systemctl stop tidegate
    test "$(systemctl show -P ExecMainStatus tidegate)" = 0`,

  "A wrong configuration is reported by the start, and not tried again": `
    echo 'policies: {}' > /etc/tidegate/tidegate.yaml
    fails systemctl start tidegate
    test "$(systemctl is-failed tidegate)" = failed
    systemctl status --no-pager --full tidegate | grep 'policies must have at least one policy'`,
};

/** The command `:` does nothing, but its arguments show in the trace. That marks each scenario, and the end. */
const STEPS = `
trap 'journalctl --unit=tidegate\\* --no-pager' EXIT
fails() { if "$@"; then exit 1; fi; }
main_pid() { systemctl show -P MainPID tidegate; }
${Object.entries(SCENARIOS)
  .map(([title, commands]) => `: ${title}${commands}`)
  .join("\n")}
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

/** Packs Tidegate, and puts the tarballs, the units and an npm that works offline into the container. */
async function supplyPackages(context: TestContext, root: string): Promise<void> {
  const clone = new Terminal();
  context.onTestFinished(() => clone.stop());
  clone.linkRepository();
  await clone.run(PACK);
  // The container has no network. A first installation fills the cache of its npm.
  await clone.run(`
    mkdir -p ${root}/admin ${root}/local/bin
    cp *.tgz deploy/tidegate*.service ${root}/admin
    npm install --prefix first --ignore-scripts --cache ${root}/admin/.npm ./*.tgz
    (umask 077; printf 'offline=true\\nregistry=%s' "$(npm config get registry)" > ${root}/admin/.npmrc)
    ln -s /node/node ${root}/local/bin/node
    ln -s /npm/bin/npm-cli.js ${root}/local/bin/npm`);
}

/** Boots the container, waits for its end, and returns what its console showed. */
function bootContainer(root: string): string {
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
  return stdout;
}

test("the service runs under systemd", { skip: withoutSystemd || withoutRoot }, async (context) => {
  const root = temporaryFolder("systemd");
  writeSystem(root);

  await supplyPackages(context, root);
  const stdout = bootContainer(root);

  const output = join(root, "output");
  const trace = existsSync(output) ? readFileSync(output, "utf8") : "";
  assert.match(trace, /^\+ : passed$/m, `${stdout}\n${trace}`);
});
