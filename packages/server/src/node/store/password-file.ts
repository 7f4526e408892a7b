// The file with the password of Redis. It is read again for each connection, so the password may change.

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { HAS_PLACEHOLDER, hasPlaceholder, show } from "tidegate/internal/options";
import { whyUnreadable } from "tidegate-schema";
import { decodeText, HAS_INVALID_BYTES, hasInvalidBytes } from "tidegate-schema/text";
import type { Loading } from "../../config/loading.ts";
import { requireCredentialSize } from "../../config/read-file.ts";

/** @throws if the file cannot be read as text. */
export function readPassword(path: string): string {
  const bytes = readFileSync(path);
  const text = decodeText(bytes);
  if (hasInvalidBytes(bytes, text)) throw new Error(`it ${HAS_INVALID_BYTES}`);

  // Blank lines follow the password, but spaces in its own line belong to it.
  const visible = text.trimEnd();
  const [spaces] = text.slice(visible.length).split(/[\r\n]/, 1);
  return visible + spaces;
}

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
    // On Windows, `echo secret > file` writes the space. But a password may have one.
    if (password !== password.trim()) {
      loading.warnings.push(
        "the password in redis.passwordFile begins or ends with a space, which is part of it",
      );
    }
  } catch (error) {
    report(whyUnreadable(error));
  }
  return path;
}
