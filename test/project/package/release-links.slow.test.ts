// Packing rewrites the relative links of a README. In the release workflow of the package's own repository, they must
// lead to the files at the tag. Elsewhere the pages are packed too, and the links must lead to those. The tests pack a
// copy of the repository, with the variables that GitHub sets for a workflow.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readlinkSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { PACKAGE_NAMES, userEnvironment } from "tidegate-test-support/packed";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { beforeAll, describe, test } from "vitest";
import { allFiles, exists, ROOT } from "../../tidy/repository-files.ts";

const RELEASE_ENV = {
  GITHUB_SERVER_URL: "https://git.example",
  GITHUB_REPOSITORY: "owner/name",
  GITHUB_REF_NAME: "v1.2.3",
};
const TAG_URL = "https://git.example/owner/name/blob/v1.2.3/";

/** The target of a Markdown link, without its anchor. */
const LINK_TARGET = /(?<=\]\()[^)#]+/g;

const clone = temporaryFolder("release");

function runInClone(file: string, args: readonly string[], extra = {}): string {
  const env = { ...userEnvironment, ...extra };
  return execFileSync(file, args, { cwd: clone, env, encoding: "utf8", stdio: "pipe" });
}

/** Gives the clone the installed packages of the repository, without copying them. */
function linkDependencies(): void {
  for (const folder of ["node_modules", "packages/server/node_modules"].filter(exists)) {
    mkdirSync(join(clone, folder));
    for (const entry of readdirSync(join(ROOT, folder), { withFileTypes: true })) {
      const path = join(ROOT, folder, entry.name);
      // The link to a workspace is relative, and must lead to its copy.
      const isWorkspace = entry.isSymbolicLink() && entry.name.startsWith("tidegate");
      symlinkSync(isWorkspace ? readlinkSync(path) : path, join(clone, folder, entry.name));
    }
  }
}

describe("a packed README", { tags: "release" }, () => {
  beforeAll(() => {
    for (const file of allFiles()) cpSync(join(ROOT, file), join(clone, file));
    linkDependencies();
    for (const name of PACKAGE_NAMES) {
      const address = "repository.url=git+https://git.example/owner/name.git";
      runInClone("npm", ["pkg", "set", address, "--workspace", `packages/${name}`]);
    }
    runInClone("git", ["init"]);
    runInClone("git", ["add", "--all"]);
  });

  /** Returns the links of the packed README, and the packed files. Fails if packing changes the clone. */
  function pack(name: string, environment: object) {
    const status = runInClone("git", ["status", "--porcelain"]);
    const tarball = runInClone(
      "npm",
      ["pack", "--silent", `./packages/${name}`],
      environment,
    ).trim();
    assert.equal(runInClone("git", ["status", "--porcelain"]), status);

    const readme = runInClone("tar", ["-xzOf", tarball, "package/README.md"]);
    const links = readme.match(LINK_TARGET) ?? [];
    assert.ok(links.length > 0);
    return { links, files: runInClone("tar", ["-tzf", tarball]) };
  }

  for (const name of PACKAGE_NAMES) {
    test(`packages/${name}: in a release, links lead to files at the tag`, () => {
      const { links, files } = pack(name, RELEASE_ENV);

      for (const link of links)
        assert.ok(link.startsWith(TAG_URL) && exists(link.slice(TAG_URL.length)), link);
      assert.doesNotMatch(files, /dist\/docs/);
    });
  }

  test("packed by the workflow of another repository, links lead to the packed pages", () => {
    const { links, files } = pack("tidegate", { ...RELEASE_ENV, GITHUB_REPOSITORY: "other/shop" });

    for (const link of links) assert.ok(files.includes(`package/${link}\n`), link);
  });
});
