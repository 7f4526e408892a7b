// The settings that name files of TLS, and the check of these files before the service listens.

import { createPrivateKey, KeyObject, X509Certificate } from "node:crypto";
import { resolve } from "node:path";
import { createSecureContext } from "node:tls";
import { optional, whyUnreadable } from "tidegate-schema";
import { fileName } from "./file-name.ts";
import type { Loading } from "./loading.ts";
import { requireCredentialSize } from "./read-file.ts";
import { DamagedPem, readPem } from "./read-pem.ts";

/** Declares a setting that names a file in PEM. */
export function pemFile(description: string) {
  return optional(fileName("the path of a PEM file", { asWritten: false }), { description });
}

const parseCertificate = (pem: string) => new X509Certificate(pem);
const AUTHORITY = { expected: "a file with a CA certificate in PEM", parse: parseCertificate };

/** The kind of each file, by the name of its setting in a section. */
const FILE_KINDS = {
  cert: { expected: "a file with a certificate in PEM", parse: parseChain },
  key: { expected: "a file with an unencrypted private key in PEM", parse: createPrivateKey },
  ca: AUTHORITY,
  clientCa: AUTHORITY,
};

type FileSetting = keyof typeof FILE_KINDS;
type PemFiles = { readonly [Key in FileSetting]?: string | undefined };
type Parsed = X509Certificate | KeyObject | undefined;

/** Reports each file of a section that is invalid. Returns the section with full paths. */
export function checkPemFiles<Section extends PemFiles>(
  name: string,
  section: Section,
  loading: Loading,
): Section {
  const paths: Partial<Record<FileSetting, string>> = {};
  const parsed: Partial<Record<FileSetting, Parsed>> = {};
  for (const [setting, file] of filesIn(section)) {
    const path = resolve(loading.sources.directory, file.trim());
    paths[setting] = path;
    parsed[setting] = parseFile(name, setting, path, loading);
  }

  const { cert, key } = parsed;
  if (cert instanceof X509Certificate && key instanceof KeyObject && !cert.checkPrivateKey(key)) {
    const expected = `the private key for ${name}.cert`;
    loading.report(`${name}.key`, { expected, got: "another one" });
  }
  return { ...section, ...paths };
}

/** Loads the chain as a server will, which also rejects a key that is too short. Returns its first certificate. */
function parseChain(pem: string): X509Certificate {
  const certificate = parseCertificate(pem);
  createSecureContext({ cert: pem });
  return certificate;
}

/** Returns undefined after reporting a problem. */
function parseFile(
  sectionName: string,
  setting: FileSetting,
  path: string,
  loading: Loading,
): Parsed {
  const kind = FILE_KINDS[setting];
  let pem: string | undefined;
  try {
    requireCredentialSize(path);
    pem = readPem(path);
    return kind.parse(pem);
  } catch (error) {
    const isRead = pem !== undefined || error instanceof DamagedPem;
    const expected = isRead ? kind.expected : "a file that can be read";
    // The message must not contain the text of the file, which may be the private key.
    const got = `${JSON.stringify(path)}: ${whyUnreadable(error)}`;
    loading.report(`${sectionName}.${setting}`, { expected, got });
    return undefined;
  }
}

/** Returns the section with the contents of its files in place of their paths. Pass a `clientCa` as `ca`. */
export function readPemFiles<Section extends PemFiles>(section: Section): Section {
  const contents = filesIn(section).map(([setting, path]) => [setting, readPem(path)]);
  const read = { ...section, ...Object.fromEntries(contents) };

  // This throws for an empty file, with which Node would trust all public authorities.
  if (section.ca) parseCertificate(read.ca);
  return read;
}

/** Returns the files that a section names. It may have other settings too. */
function filesIn(section: PemFiles): [FileSetting, string][] {
  return Object.entries(section).filter((entry): entry is [FileSetting, string] => {
    const [setting, file] = entry;
    return setting in FILE_KINDS && Boolean(file);
  });
}
