// Reads tokens from environment variables. Only their hashes leave this file.

import { TidegateError } from "tidegate";
import { type Grant, RIGHTS } from "../access/caller.ts";
import { hashToken } from "../access/token.ts";
import type { AccessConfiguration } from "../configuration.ts";
import { ADMIN_TOKEN_VARIABLE, type Environment } from "./environment.ts";
import type { Problem } from "./problem.ts";
import { attempt } from "./validators.ts";

const MIN_TOKEN = 16;
/** The rights of anonymous callers if the file has no `access`. */
const DEFAULT_GRANT: Grant = { rights: ["check", "hold"] };

/** Whether the file has the section `access`. TIDEGATE_ADMIN_TOKEN alone does not count. */
export function hasOwnAccess(access: AccessConfiguration | undefined): boolean {
  return access !== undefined && access.anonymous !== DEFAULT_GRANT;
}

/**
 * Returns the hash of the token in a variable.
 * @param subject the start of the error message.
 * @throws TidegateError INVALID_OPTION
 */
export function hashVariable(subject: string, value: string | undefined): string {
  const token = value?.trim() ?? "";
  const isPrintable = /^[!-~]*$/.test(token);
  if (isPrintable && token.length >= MIN_TOKEN) return hashToken(token);
  const got =
    token === "" ? "nothing" : isPrintable ? `${token.length} of them` : "other characters";
  throw new TidegateError(
    "INVALID_OPTION",
    `${subject} must hold a token of at least ${MIN_TOKEN} ASCII characters without spaces, got ${got}; ` +
      "`tidegate token new` makes one",
  );
}

/** Adds the caller "admin" if TIDEGATE_ADMIN_TOKEN is set. If the file has no `access`, checks stay open. */
export function addAdminToken(
  access: AccessConfiguration | undefined,
  environment: Environment,
): { readonly access: AccessConfiguration | undefined; readonly problems: readonly Problem[] } {
  const problems: Problem[] = [];
  const report = (message: string) => void problems.push({ message });
  const token = environment[ADMIN_TOKEN_VARIABLE]?.trim();
  const hash = token ? attempt(() => hashVariable(ADMIN_TOKEN_VARIABLE, token), report) : undefined;
  if (hash === undefined) return { access, problems };
  for (const [name, { tokenHashes }] of Object.entries(access?.callers ?? {})) {
    if (name !== "admin" && !tokenHashes?.includes(hash)) continue;
    report(
      `${ADMIN_TOKEN_VARIABLE} adds the caller "admin", but access.callers.${name} has the same name or token: ` +
        "remove one of them",
    );
  }
  const callers = { ...access?.callers, admin: { tokenHashes: [hash], rights: RIGHTS } };
  return {
    access: { ...(access ?? { anonymous: DEFAULT_GRANT }), callers },
    problems,
  };
}
