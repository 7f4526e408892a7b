// `npm run docs`: builds the documentation site into site/dist/html, and serves it on this machine. `-- --build` only
// builds it.

import { join } from "node:path";
import { ensurePackages, installFolderPackages, root } from "./setup/packages.mjs";
import { runNode } from "./testing/run-node.mjs";

const given = process.argv.slice(2).join(" ");
if (given !== "" && given !== "--build") {
  console.error(`usage: npm run docs [-- --build]; got ${given}`);
  process.exit(2);
}

const site = join(root, "site");
ensurePackages();
installFolderPackages(site);
const program = join(site, "node_modules", "@rspress", "core", "bin", "rspress.js");
const rspress = (...args) =>
  runNode([program, ...args, "--config", join(site, "rspress.config.mjs")], process.env);

const status = await rspress("build");
if (status !== 0 || given === "--build") process.exit(status);
process.exit(await rspress("preview", "--host", "127.0.0.1"));
