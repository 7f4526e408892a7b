// The name of a file in a setting. Messages show its full path, so it must not be a secret in the wrong place.

import { show } from "tidegate/internal/options";
import { convert, type Keywords, type Schema, text } from "tidegate-schema";

/** Rejects a URL, which may have a password, and a PEM string, which may be a private key. */
export function fileName(expected: string, keywords?: Keywords): Schema<string> {
  return convert(text(expected, /\S/, keywords), (name, report) => {
    const isPem = name.includes("-----BEGIN");
    if (!isPem && !name.includes("://")) return name;
    report({ path: [], expected, got: isPem ? "its content" : show(name) });
    return undefined;
  });
}
