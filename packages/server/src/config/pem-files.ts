// The settings that name files of TLS, and the check of these files before the service listens.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { optional, whyUnreadable } from "tidegate-schema";
import { fileName } from "./file-name.ts";
import type { Loading } from "./loading.ts";

/** Declares a setting that names a file in PEM. */
export function pemFile(description: string) {
  return optional(fileName("the path of a PEM file", { asWritten: false }), { description });
}

const parseCertificate = (pem: string) => new X509Certificate(pem);
const AUTHORITY = ["a file with a CA certificate", parseCertificate] as const;

/** The content of each file, by its key in a section. */
const CONTENTS = {
  cert: ["a file with a certificate", parseCertificate],
  key: ["a file with an unencrypted private key", createPrivateKey],
  ca: AUTHORITY,
  clientCa: AUTHORITY,
} as const;

type PemFiles = { readonly [Key in keyof typeof CONTENTS]?: string | undefined };

const filesIn = (section: PemFiles) =>
  Object.entries(section).filter(([key, name]) => key in CONTENTS && name) as [
    keyof PemFiles,
    string,
  ][];

/** Reports each file of a section that is invalid. Returns the section with full paths. */
export function checkPemFiles<Section extends PemFiles>(
  name: string,
  section: Section,
  loading: Loading,
): Section {
  const paths: Record<string, string> = {};
  const parsed: Record<string, unknown> = {};
  for (const [key, file] of filesIn(section)) {
    const path = resolve(loading.sources.directory, file.trim());
    let expected = "a file that can be read";
    paths[key] = path;
    try {
      const pem = readFileSync(path, "utf8");
      expected = `${CONTENTS[key][0]} in PEM`;
      parsed[key] = CONTENTS[key][1](pem);
    } catch (error) {
      // The message must not contain the text of the file, which may be the private key.
      const got = `${JSON.stringify(path)}: ${whyUnreadable(error)}`;
      loading.report(`${name}.${key}`, { expected, got });
    }
  }
  const { cert, key } = parsed as { cert?: X509Certificate; key?: never };
  if (cert && key && !cert.checkPrivateKey(key)) {
    const expected = `the private key for ${name}.cert`;
    loading.report(`${name}.key`, { expected, got: "another one" });
  }
  return { ...section, ...paths };
}

/** Returns the section with the contents of its files in place of their paths. */
export function readPemFiles<Section extends PemFiles>(section: Section): Section {
  const contents = filesIn(section).map(([key, path]) => [key, readFileSync(path, "utf8")]);
  const read = { ...section, ...Object.fromEntries(contents) };
  // With an empty file, Node would trust all public authorities.
  if (section.ca) parseCertificate(read.ca);
  return read;
}
