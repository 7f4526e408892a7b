// A rolling upgrade and its rollback. Three services start from an earlier commit, under the traffic of the soak. They
// are replaced one by one with this checkout, and then with the earlier commit again.
//
// The auditor compares the counts after each replacement. TIDEGATE_TEST_UPGRADE_FROM names the earlier commit.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis } from "tidegate-test-support/redis-server";
import { SEED } from "tidegate-test-support/seed";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { TIDEGATE_COMMAND } from "tidegate-test-support/tidegate-process";
import { beforeAll, describe, test } from "vitest";
import { Auditor } from "./audit.ts";
import { Nodes, POSITIONS } from "./nodes.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

/** Returns the output of Git, which is empty if the command fails. */
const git = (...args: string[]) =>
  spawnSync("git", args, { cwd: ROOT, encoding: "utf8" }).stdout?.trim();

/** By default the last release before HEAD, or else the commit that recorded the samples of the formats. */
const COMMIT =
  process.env.TIDEGATE_TEST_UPGRADE_FROM ||
  git("describe", "--tags", "--abbrev=0", "--match=v*", "HEAD^") ||
  git("log", "-1", "--format=%h", "HEAD^", "--", "test/fixtures/formats") ||
  "HEAD^";

/** Unpacks the packages of a commit. They find each other, and the dependencies of this checkout. */
function unpack(commit: string, directory: string): void {
  assert.ok(
    git("rev-parse", "--verify", "--quiet", `${commit}^{commit}`),
    `${commit} is no commit of this clone. If the clone is shallow, run "git fetch --unshallow --tags".`,
  );

  const archive = join(directory, "packages.tar");
  execFileSync("git", ["archive", "-o", archive, commit, "packages"], { cwd: ROOT });
  execFileSync("tar", ["-xf", archive], { cwd: directory });
  linkModules(directory);
}

/** Builds a node_modules of links: to the unpacked packages, and to the other dependencies of this checkout. */
function linkModules(directory: string): void {
  const modules = join(directory, "node_modules");
  mkdirSync(modules);
  for (const name of readdirSync(join(ROOT, "node_modules"))) {
    if (name.startsWith("tidegate")) continue;
    symlinkSync(join(ROOT, "node_modules", name), join(modules, name));
  }

  for (const folder of readdirSync(join(directory, "packages"))) {
    const unpacked = join(directory, "packages", folder);
    symlinkSync(unpacked, join(modules, folder === "tidegate" ? folder : `tidegate-${folder}`));
    symlinkSync(join(ROOT, "packages", folder, "node_modules"), join(unpacked, "node_modules"));
  }
}

/** Each node lists all nodes, and reads the history that both versions have written. */
async function assertNodesCooperate({ running }: Nodes): Promise<void> {
  for (const { admin, process } of running) {
    await eventually(async () => {
      const { nodes } = await admin.status();
      assert.ok(nodes.length >= POSITIONS.length, "the nodes see each other");
      const history = await admin.call<{ gaps: string[]; policies: unknown[] }>("GET", "/history");
      assert.deepEqual(history.gaps, []);
      assert.ok(history.policies.length > 0, "the history has policies");
    });
    assert.doesNotMatch(process.log(), /damaged|rejected a gossip message|version of Tidegate/);
  }
}

/** Restarts each node with `command`. An override is changed before each restart, so both versions write some. */
async function replaceOneByOne(nodes: Nodes, auditor: Auditor, command: string): Promise<void> {
  const { override } = auditor;
  for (const position of POSITIONS) {
    await auditor.run(async () => {
      await override();
      await nodes.end(position, "drain");
      await nodes.start(position, [command]);
      return undefined;
    });
    await assertNodesCooperate(nodes);
  }
}

describe(`three services of ${COMMIT}`, { concurrent: true, tags: "release" }, () => {
  let directory: string;
  beforeAll(() => {
    // The admin client then accepts the answers of an earlier version.
    process.env.TIDEGATE_TEST_UPGRADE_FROM = COMMIT;
    directory = temporaryFolder("upgrade");
    unpack(COMMIT, directory);
  });

  for (const sharing of ["redis", "gossip"]) {
    test(`${sharing}: keep counts, overrides and history in an upgrade and a rollback`, async (context) => {
      const earlierCommand = join(directory, "packages", "server", "bin", "tidegate.js");
      const redis = sharing === "redis" ? await startRedis() : undefined;
      const nodes = new Nodes(redis?.url);
      let auditor: Auditor | undefined;
      try {
        await nodes.startAll([earlierCommand]);
        auditor = new Auditor(nodes, createSeededRandom(SEED));

        await replaceOneByOne(nodes, auditor, TIDEGATE_COMMAND);
        await replaceOneByOne(nodes, auditor, earlierCommand);

        context.annotate(JSON.stringify(auditor.totals));
      } finally {
        await auditor?.traffic.stop();
        await nodes.stop();
        await redis?.stop();
      }
    });
  }
});
