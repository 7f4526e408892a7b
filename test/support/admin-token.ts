// The admin token of the services that tests start. It is kept in the checkout, and not in the user's home directory.

import { fileURLToPath } from "node:url";
import { openLocalToken } from "../../packages/server/src/access/local-token.ts";

/** With these variables, services and commands use ADMIN_TOKEN. The set-up file adds them to each test's process. */
export const TOKEN_ENVIRONMENT = {
  XDG_STATE_HOME: fileURLToPath(new URL("../../node_modules/.cache/state", import.meta.url)),
};

export const ADMIN_TOKEN = openLocalToken(TOKEN_ENVIRONMENT, console);
export const AS_ADMIN = { authorization: `Bearer ${ADMIN_TOKEN}` };
