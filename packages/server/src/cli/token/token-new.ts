// `tidegate token new`: prints a token, and the lines that configure it. It stores nothing.

import { PERMISSIONS } from "../../access/caller.ts";
import { createToken, hashToken } from "../../access/token.ts";
import { type Context, EXIT } from "../context.ts";

/** Standard output has only the token, so that a script can read it. */
export function newToken({ stdout, stderr }: Context): number {
  const token = createToken();
  stdout.write(`${token}\n`);
  stderr.write(`
Give the token to its caller; it cannot be shown again. Add its hash to the configuration file:

access:
  callers:
    my-team:
      tokenHash: ${hashToken(token)}
      permissions: [check, hold] # of ${PERMISSIONS.join(", ")}
      policies: ["*"] # names, or prefixes such as "shop-*"
      # For support staff, write permissions: [read]. They can see keys, limits and changes, but change nothing.
`);
  return EXIT.ok;
}
