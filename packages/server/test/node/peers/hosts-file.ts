// Loaded into a service by `--import`. Its lookups of members return the addresses in the file HOSTS_FILE.

import dns from "node:dns/promises";
import { readFile } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";

async function lookup() {
  const text = await readFile(process.env.HOSTS_FILE!, "utf8");
  return text.split(" ").map((address) => ({ address, family: 4 }));
}

Object.assign(dns, { lookup });
syncBuiltinESMExports();
