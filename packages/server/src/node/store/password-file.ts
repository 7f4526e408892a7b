// The file with the password of Redis. It is read again for each connection, so the password may change.

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { HAS_PLACEHOLDER, hasPlaceholder, show } from "tidegate/internal/options";
import { whyUnreadable } from "tidegate-schema";
import type { Loading } from "../../config/loading.ts";
import { requireCredentialSize } from "../../config/read-file.ts";

export const readPassword = (path: string) => readFileSync(path, "utf8").replace(/\r?\n$/, "");

/** Reports a file without a usable password. Returns its full path. */
export function checkPasswordFile(file: string, loading: Loading): string {
  const path = resolve(loading.sources.directory, file.trim());
  const report = (reason: string) =>
    loading.report("redis.passwordFile", {
      expected: "a file with the password",
      got: `${show(path)}: ${reason}`,
    });
  try {
    requireCredentialSize(path);
    const password = readPassword(path);
    if (password === "") report("it is empty");
    if (hasPlaceholder(password)) report(`it ${HAS_PLACEHOLDER}`);
  } catch (error) {
    report(whyUnreadable(error));
  }
  return path;
}
