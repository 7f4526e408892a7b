// The errors of PostgreSQL that the store handles, and the advice that it adds to those that an operator must mend.

import { messageOf } from "../../platform/message-of.ts";

/** Source: PostgreSQL's documentation, "PostgreSQL Error Codes". */
export const SQL_STATE = {
  noTable: "42P01",
  noPermission: "42501",
  readOnly: "25006",
  /** The server has ended a transaction because this process was silent for too long. */
  idleInTransaction: "25P03",
  timedOut: "57014",
} as const;

/** Each pattern is tested against an error's code and message, with a space between them. */
const REMEDIES: readonly (readonly [pattern: RegExp, remedy: string])[] = [
  [
    /^ECONNREFUSED/,
    "check that the database is running, and that the url has the right host and port",
  ],
  [/^25006/, "the url must point to the primary, and the role must be allowed to write"],
  [/^57014/, "check in pg_locks whether another session has locked the table"],
  [/^28P01|client password/, "check the user and the password in the url"],
  [/^53100/, "give the database more disk space"],
  [/^53300/, "each process needs one connection; raise max_connections, or use a pooler"],
  [/no encryption/, "if the server needs TLS, add sslmode=verify-full to the url"],
  [/certificate/, "for a private CA, add sslmode=verify-full&sslrootcert=FILE to the url"],
];

/** Returns the advice for an error of the connection or the server, if we have any. */
export function findGeneralRemedy(error: unknown): string | undefined {
  const { code = "" } = error as { code?: string };
  const description = `${code} ${messageOf(error)}`;

  for (const [pattern, remedy] of REMEDIES) {
    if (pattern.test(description)) return remedy;
  }
  return undefined;
}
