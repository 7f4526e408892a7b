// `npm run test:upgrade -- COMMIT`: upgrades three services from that commit to this checkout, and back. The default is
// the last release before HEAD, or else the commit that recorded the samples of the formats.

import { spawnSync } from "node:child_process";
import { root } from "./setup/packages.mjs";

const git = (...args) => spawnSync("git", args, { cwd: root, encoding: "utf8" }).stdout?.trim();
const [given, ...rest] = process.argv.slice(2);
const lastRelease = git("describe", "--tags", "--abbrev=0", "--match=v*", "HEAD^");
const commit =
  given ??
  (lastRelease ||
    git("log", "-1", "--format=%h", "HEAD^", "--", "test/fixtures/formats") ||
    "HEAD^");
if (rest.length > 0 || !git("rev-parse", "--verify", "--quiet", `${commit}^{commit}`)) {
  console.error(
    `${[commit, ...rest].join(" ")} is no commit of this clone. If the clone is shallow, run ` +
      "`git fetch --unshallow --tags`.\nUsage: npm run test:upgrade -- [COMMIT]",
  );
  process.exit(2);
}
process.env.TIDEGATE_TEST_UPGRADE_FROM = commit;

// The rest is the same as `npm run test:long -- FILE`.
process.argv.splice(
  2,
  Number.POSITIVE_INFINITY,
  "--long",
  "test/behaviour/soak/upgrade.slow.test.ts",
);
await import("./test.mjs");
