// The `prepare` script: builds the library and the command when another project installs this repository from a git
// URL. npm then clones the repository, installs its packages, runs this script, and packs the `files` of package.json.
// It runs no other script before it packs, not even `prepack`.
//
// npm also runs `prepare` after each `npm install` or `npm ci` in a clone. Those must not build: a clone runs from its
// sources, and the install of `npm start` has no build tools.

import { spawnSync } from "node:child_process";
import { join, sep } from "node:path";
import { root } from "./setup/packages.mjs";

// With --global, npm links its temporary clone into the global folder, deletes the clone, and reports success.
if (process.env.npm_config_global === "true") {
  console.error(
    "npm cannot install Tidegate globally from a git URL. Leave out --global, and run `npx tidegate` in that folder.",
  );
  process.exit(1);
}

// npm sets INIT_CWD to the folder in which it was started.
const startFolder = process.env.INIT_CWD ?? root;
const wasStartedInClone = join(startFolder, sep).startsWith(root);

// The result would have the name of the library's packed file, but none of its code.
if (wasStartedInClone && process.env.npm_command === "pack") {
  console.error(
    "The root of the repository is no package. Name one, as in: npm pack ./packages/tidegate",
  );
  process.exit(1);
}

if (!wasStartedInClone) {
  const build = [join(root, "scripts", "build.mjs"), "tidegate", "server"];
  const { status } = spawnSync(process.execPath, build, { stdio: "inherit" });
  process.exit(status ?? 1);
}
