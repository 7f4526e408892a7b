// Validates the option `url` of a store on a database. No error shows the URL, because it may contain a password.

import { optionError } from "./options.ts";
import { rejectPlaceholder } from "./placeholder.ts";
import { type FieldName, invalid } from "./problem.ts";

/** The URLs that a database accepts. */
export interface UrlForm {
  readonly example: string;
  matches(url: string): boolean;
}

/** @throws TidegateError INVALID_OPTION naming `url`. */
export function validateDatabaseUrl(url: unknown, { example, matches }: UrlForm): string {
  const expected = `a URL such as ${example}`;
  if (typeof url !== "string" || url === "") throw optionError("url", expected, url);
  rejectPlaceholderInUrl("url", url);
  if (matches(url)) return url;

  // The password could be anywhere in a malformed URL, so the error shows only the scheme.
  const scheme = /^[a-z+]+:\/\//.exec(url)?.[0] ?? "";
  const takesPassword = example.includes("@");
  throw invalid({
    path: ["url"],
    expected,
    got: `"${scheme}…"`,
    remedy: takesPassword
      ? "use the direct URL of the database, and percent-encode its password"
      : undefined,
  });
}

/** Rejects a URL whose user, password or parameters have a variable that no program has expanded. */
export function rejectPlaceholderInUrl(field: FieldName, url: string): void {
  const { user = "", password = "" } =
    /\/\/(?<user>[^:]*):?(?<password>.*)@/.exec(url)?.groups ?? {};
  const [, query = ""] = url.split("?");

  // This parser decodes all of them. Unlike decodeURIComponent, it accepts a stray "%", as pg does.
  const parameters = new URLSearchParams(`user=${user}&password=${password}&${query}`);
  for (const value of parameters.values()) {
    rejectPlaceholder(field, value);
  }
}
