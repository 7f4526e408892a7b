// Presses Tab in real shells, which are set up with the lines of `tidegate completion --help`.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { eventually } from "../../support/eventually.ts";
import { ROOT } from "../../tidy/repository-files.ts";

const home = mkdtempSync(join(tmpdir(), "tidegate-completion-"));
after(() => rmSync(home, { recursive: true, maxRetries: 5 }));
for (const name of ["bin", "settings", ".config/fish"])
  mkdirSync(join(home, name), { recursive: true });
writeFileSync(join(home, "settings/limits.yaml"), "");
symlinkSync(join(ROOT, "packages/server/bin/tidegate.js"), join(home, "bin/tidegate"));
const PATH = [join(home, "bin"), dirname(process.execPath), process.env.PATH].join(":");
const env = { PATH, HOME: home, TERM: "dumb" };
const help = execFileSync("tidegate", ["completion", "--help"], { env, encoding: "utf8" });

const BASH_COMPLETION = "node_modules/.cache/debian/root/usr/share/bash-completion/bash_completion";
/** The lines that a user of completion has already. */
const SHELLS = {
  bash: `source ${join(ROOT, BASH_COMPLETION)}`,
  zsh: "autoload -U compinit; compinit -u",
  fish: "",
};
const LINES = [
  ["overr\tse\t--unl\t", "override set --unlimited"],
  ["completion z\t", "completion zsh"],
  ["serve --con\tset\tli\t", "serve --config settings/limits.yaml"],
  ["config ch\tset\tli\t", "config check settings/limits.yaml"],
  ["check --url set\t", "check --url set"],
];

for (const [shell, before] of Object.entries(SHELLS)) {
  test(`${shell} completes commands, options, choices and files`, async (t) => {
    const [, line, file] = new RegExp(`^ +(.*completion ${shell}.*?) +~/([^;,\\n]+)`, "m").exec(
      help,
    )!;
    // Twice, as after `source ~/.bashrc`.
    writeFileSync(join(home, file!), `${before}\n${line}\n${line}\necho started\n`);
    // `script` gives the shell a terminal.
    const child = spawn("script", ["-qc", `${shell} -i`, "/dev/null"], { cwd: home, env });
    t.after(() => child.kill("SIGKILL"));
    let output = "";
    child.stdout.on("data", (data) => (output += data));
    await eventually(() => assert.match(output, /started\s+\S/));
    assert.doesNotMatch(output, /readonly|not found|error/i);
    for (const [typed, expected] of LINES) {
      output = "";
      // Ctrl-A goes to the start of the line.
      child.stdin.write(`tidegate ${typed}\u0001echo got'' \r`);
      const result = await eventually(
        () => /got tidegate (.*)\r\n/.exec(output) ?? assert.fail(output),
      );
      assert.equal(result[1], expected);
    }
  });
}
