// The service as users install it.

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { packPackages } from "tidegate-test-support/packed";

/** Returns the command of the service's package. It is unpacked below node_modules, to find its dependencies. */
export async function unpackService(): Promise<{ command: string; remove: () => void }> {
  const directory = mkdtempSync(
    fileURLToPath(new URL("../../../node_modules/.packed-", import.meta.url)),
  );
  const tarballs = await packPackages(directory, ["server"]);
  execFileSync("tar", ["-xzf", tarballs.get("server")!, "-C", directory]);
  const remove = () => rmSync(directory, { recursive: true });
  return { command: join(directory, "package", "bin", "tidegate.js"), remove };
}
