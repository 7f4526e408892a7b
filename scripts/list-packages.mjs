// `node scripts/list-packages.mjs [FOLDER…]`, for shell scripts: prints the folders of these packages and of the
// packages that they depend on, dependencies first. Default: all packages.

import { listPackages } from "./packing/workspaces.mjs";

const given = process.argv.slice(2);
for (const { folder } of listPackages(given.length === 0 ? undefined : given)) console.log(folder);
