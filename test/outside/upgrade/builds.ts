// The two builds of an upgrade. Each is packed, and installed in a project of its own, as a user has it.

import { execFile } from "node:child_process";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { packPackages, userEnvironment } from "tidegate-test-support/packed";
import { LAST_RELEASE, packCommit } from "tidegate-test-support/release";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { POLICIES } from "../../behaviour/compatibility/story.ts";
import { pinned } from "../frameworks/projects.ts";

/** The version before this checkout. */
export const FORMER_COMMIT = process.env.TIDEGATE_TEST_UPGRADE_FROM || LAST_RELEASE;

/** The story's policies with the longest timeout. After that, a call must fail its test, and not count in memory. */
export const PATIENT_POLICIES = Object.fromEntries(
  Object.entries(POLICIES).map(([name, policy]) => [
    name,
    { ...policy, timeout: "1s", onStoreFailure: "deny" },
  ]),
);

export interface Builds {
  readonly commit: string;
  /** The folder of the project with that commit. */
  readonly former: string;
  /** The same for this checkout. */
  readonly next: string;
}

const formerProjects = new Map<string, Promise<string>>();
let nextProject: Promise<string> | undefined;

export async function installBuilds(commit: string = FORMER_COMMIT): Promise<Builds> {
  // The admin client then accepts the answers of an earlier version.
  process.env.TIDEGATE_TEST_UPGRADE_FROM = FORMER_COMMIT;

  const former = formerProjects.getOrInsertComputed(commit, () =>
    createProject(packCommit(commit)),
  );
  nextProject ??= createProject([...packPackages(temporaryFolder("tarballs")).values()]);

  const projects = await Promise.all([former, nextProject]);
  return { commit, former: projects[0], next: projects[1] };
}

/** Returns the file of the `tidegate` command in a project. */
export function commandOf(project: string): string {
  return join(project, "node_modules/tidegate-server/bin/tidegate.js");
}

/** Installs the tarballs in a new folder, and adds programs/ with the policies of the story. */
async function createProject(tarballs: readonly string[]): Promise<string> {
  const cwd = temporaryFolder("build");
  cpSync(new URL("programs", import.meta.url), cwd, { recursive: true });
  writeFileSync(join(cwd, "package.json"), '{ "type": "module" }');
  writeFileSync(join(cwd, "policies.json"), JSON.stringify(PATIENT_POLICIES));

  const args = ["install", "--prefer-offline", "--no-audit", ...tarballs, pinned("pg")];
  await promisify(execFile)("npm", args, { cwd, env: userEnvironment });
  return cwd;
}
