// `tidegate token show`: prints the admin token of the service on this machine, and a link that signs in with it.

import { CommandError, type Context, EXIT } from "../context.ts";
import { findAdminToken } from "../credentials.ts";
import { findLocalUrl } from "../local-url.ts";
import { signInLink } from "../serve/banner.ts";

/** Standard output has only the token, so that a script can read it. */
export function showToken(context: Context): number {
  const token = findAdminToken(context);
  if (token === undefined) {
    throw new CommandError(
      "this user has no admin token",
      "The service creates one at its first start, unless `access` names an admin. Run this command as its user.",
    );
  }

  context.stdout.write(`${token}\n`);
  context.stderr.write(`Dashboard: ${signInLink(findLocalUrl(context, "admin"), token)}\n`);
  return EXIT.ok;
}
