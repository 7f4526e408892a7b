// The options of ioredis, in older and newer versions than the installed one.

import { execFile } from "node:child_process";
import { createRequire } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe } from "vitest";
import { ioredisOptions } from "../../behaviour/integration/ioredis-options.ts";

for (const version of ["5.0.6", "5.4.1", "6.2.0"]) {
  describe(`options of ioredis ${version}`, () => {
    const folder = temporaryFolder("ioredis");
    ioredisOptions(async () => {
      const args = ["install", "--prefix", folder, "--no-audit", `ioredis@${version}`];
      await promisify(execFile)("npm", args);
      const ioredis = createRequire(join(folder, "package.json"))("ioredis");
      return { Redis: ioredis.default, Cluster: ioredis.Cluster };
    });
  });
}
