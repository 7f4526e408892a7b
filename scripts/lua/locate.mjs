// `node scripts/lua/locate.mjs 12`: prints the source of the line that an error of Redis names as "user_script:12".

import { link } from "./link.mjs";
import { MAIN, readSources, USAGE } from "./sources.mjs";

const { readable, sources } = link(readSources(), MAIN, USAGE);
const index = Number(process.argv[2]) - 1;
const line = readable.split("\n")[index];
if (line === undefined) {
  console.error(
    `usage: node scripts/lua/locate.mjs LINE, where LINE is from 1 to ${sources.length}`,
  );
  process.exit(2);
}

// A line that the linker has added, or one that only ends a block, belongs to the statement before it.
const places = sources.slice(0, index + 1).findLast((ofLine) => ofLine.length > 0) ?? [];
for (const place of new Set(places)) console.log(place);
console.log(line.trim());
