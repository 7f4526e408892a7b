// Packs a copy of the repository as a release does, and in other environments, and reads the packed READMEs.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readlinkSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { PACKAGE_NAMES, userEnvironment } from "tidegate-test-support/packed";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { beforeAll, describe, test } from "vitest";
import { allFiles, exists, ROOT } from "../../tidy/repository-files.ts";

const WORKFLOW = {
  GITHUB_SERVER_URL: "https://git.example",
  GITHUB_REPOSITORY: "owner/name",
  GITHUB_REF_NAME: "v1.2.3",
};
const TAG = "https://git.example/owner/name/blob/v1.2.3/";

const clone = temporaryFolder("release");

function run(file: string, args: readonly string[], extra = {}): string {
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
      run("npm", ["pkg", "set", address, "--workspace", `packages/${name}`]);
    }
    run("git", ["init"]);
    run("git", ["add", "--all"]);
  });

  /** Returns the links of the packed README, and the packed files. Fails if packing changes the clone. */
  function pack(name: string, environment: object) {
    const status = run("git", ["status", "--porcelain"]);
    const tarball = run("npm", ["pack", "--silent", `./packages/${name}`], environment).trim();
    assert.equal(run("git", ["status", "--porcelain"]), status);

    const readme = run("tar", ["-xzOf", tarball, "package/README.md"]);
    const links = readme.match(/(?<=\]\()[^)#]+/g) ?? [];
    assert.ok(links.length > 0);
    return { links, files: run("tar", ["-tzf", tarball]) };
  }

  for (const name of PACKAGE_NAMES) {
    test(`packages/${name}: in a release, links lead to files at the tag`, () => {
      const { links, files } = pack(name, WORKFLOW);

      for (const link of links)
        assert.ok(link.startsWith(TAG) && exists(link.slice(TAG.length)), link);
      assert.doesNotMatch(files, /dist\/docs/);
    });
  }

  test("packed by the workflow of another repository, links lead to the packed pages", () => {
    const { links, files } = pack("tidegate", { ...WORKFLOW, GITHUB_REPOSITORY: "other/shop" });

    for (const link of links) assert.ok(files.includes(`package/${link}\n`), link);
  });
});
