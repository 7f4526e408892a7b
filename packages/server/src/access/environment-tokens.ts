// Reads the tokens of callers from environment variables. Only their hashes are kept, and no problem shows a token.

import { formatPath, HAS_PLACEHOLDER, hasPlaceholder } from "tidegate/internal/options";
import type { Loading } from "../config/loading.ts";
import { type Grant, PERMISSIONS } from "./caller.ts";
import { hashToken } from "./token.ts";

/** The variable with a token that has all permissions. */
export const ADMIN_TOKEN_VARIABLE = "TIDEGATE_ADMIN_TOKEN";

const MIN_TOKEN_LENGTH = 16;

/** An entry of `access.callers`. */
interface CallerSettings extends Grant {
  readonly tokenHash?: readonly string[];
  readonly tokenVariable?: readonly string[];
  readonly certificate?: readonly string[];
}

type Callers = Readonly<Record<string, CallerSettings>>;

/** Adds the hashes of the tokens in variables to `tokenHash`. Reports each credential that two callers share. */
export function addVariableTokens(callers: Callers, loading: Loading): Callers {
  const requireUnique = createUniquenessCheck(loading);
  const completed: [string, CallerSettings][] = [];

  for (const [name, settings] of Object.entries(callers)) {
    const path = ["access", "callers", name];
    const { tokenHash = [], tokenVariable = [], certificate = [] } = settings;
    const variableHashes = hashVariables(tokenVariable, [...path, "tokenVariable"], loading);

    requireUnique(path, "tokenHash", tokenHash);
    requireUnique(path, "tokenVariable", variableHashes);
    requireUnique(path, "certificate", certificate);
    completed.push([name, { ...settings, tokenHash: [...tokenHash, ...variableHashes] }]);
  }
  return Object.fromEntries(completed);
}

/** Returns a function that reports the credentials that it has already seen for another caller. */
function createUniquenessCheck(loading: Loading) {
  const ownerByCredential = new Map<string, string>();
  return (callerPath: string[], setting: string, credentials: readonly string[]): void => {
    const caller = formatPath(callerPath);
    for (const credential of credentials) {
      const owner = ownerByCredential.get(credential) ?? caller;
      ownerByCredential.set(credential, owner);
      if (owner === caller) continue;

      loading.report([...callerPath, setting], {
        wrong: `must be unique, but ${owner} uses it too`,
      });
    }
  };
}

/** Returns the hashes of the valid tokens in these variables, and reports the others at `path`. */
function hashVariables(variables: readonly string[], path: string[], loading: Loading): string[] {
  const hashes: string[] = [];
  for (const name of variables) {
    const token = loading.sources.environment[name]?.trim() ?? "";
    const problem = findTokenProblem(token);
    if (problem === undefined) hashes.push(hashToken(token));
    else loading.report(path, { wrong: `names ${name}, which ${problem}` });
  }
  return hashes;
}

/** Returns the caller "admin" if TIDEGATE_ADMIN_TOKEN is set. */
export function readAdminToken(callers: Callers, loading: Loading): Callers | undefined {
  const token = loading.sources.environment[ADMIN_TOKEN_VARIABLE]?.trim();
  if (!token) return undefined;

  const problem = findTokenProblem(token);
  if (problem !== undefined) loading.report(ADMIN_TOKEN_VARIABLE, { wrong: problem });

  // An invalid token has no hash. We go on, so that a conflict of names is reported in the same load.
  const adminHashes = problem === undefined ? [hashToken(token)] : [];
  for (const [name, { tokenHash = [] }] of Object.entries(callers)) {
    const hasSameToken = adminHashes.some((hash) => tokenHash.includes(hash));
    if (name !== "admin" && !hasSameToken) continue;

    const wrong = `adds the caller "admin", but access.callers.${name} has the same name or token: remove one of them`;
    loading.report(ADMIN_TOKEN_VARIABLE, { wrong }, ["access", "callers", name]);
  }
  return { admin: { tokenHash: adminHashes, permissions: PERMISSIONS } };
}

/** Returns undefined for a valid token. Otherwise the text follows the variable's name: "must hold a token of ...". */
function findTokenProblem(token: string): string | undefined {
  if (hasPlaceholder(token)) return `${HAS_PLACEHOLDER}; set it to the token itself`;

  const expected = `a token of at least ${MIN_TOKEN_LENGTH} ASCII characters without spaces`;
  const describe = (got: string) =>
    `must hold ${expected}, got ${got}; \`tidegate token new\` makes one`;
  if (token === "") return describe("nothing");
  if (!/^[!-~]*$/.test(token)) return describe("other characters");
  if (token.length < MIN_TOKEN_LENGTH) return describe(`${token.length} of them`);
  return undefined;
}
