// The Lua files of the Redis script, and how often its calls need their functions.

import { readdirSync, readFileSync } from "node:fs";
import { join, sep } from "node:path";
import { root } from "../setup/packages.mjs";

const SOURCES = "packages/tidegate/src";
export const MAIN = `${SOURCES}/stores/redis/lua/main.lua`;

export const USAGE = {
  /** A call that needs one function of a group needs most of them. To define them together takes half the time. */
  groups: [
    "runCommands readPolicy kindOf stateOf readState readNumbers unusedFrom writeState write peek push append",
    "take readTakeOptions answerRetry peekAll takePart takeFrom",
    "partText writeRecord keepRefunds latestStart",
    "loadLedger openLedger changeHold withHold",
    "settle eachReserved settlePart release readPart changeRecord readReceipt readRecord",
    "tokenBucket takeBucket consumedOfBucket",
    "answerStanding peekState",
  ].map((names) => names.split(" ")),
  /** Room for a function costs every call 50 instructions. Those of these files get it only if a call needs one. */
  rareFiles:
    "changed-limits rules metadata refunds commands reservations answers certain-excess reset-key take-or-charge".split(
      " ",
    ),
};

/** Returns the texts by their path in the repository. */
export function readSources() {
  const paths = readdirSync(join(root, SOURCES), { recursive: true })
    .filter((file) => file.endsWith(".lua"))
    .map((file) => `${SOURCES}/${file.replaceAll(sep, "/")}`)
    .sort();
  return Object.fromEntries(paths.map((path) => [path, readFileSync(join(root, path), "utf8")]));
}
