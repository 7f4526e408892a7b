// Reads and validates the PEM files of tls, peers.tls and redis.tls, before the service listens.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import type { RedisTls } from "tidegate/redis";
import { type Problem, whyUnreadable } from "./problem.ts";
import { from, SETTINGS, type Settings } from "./settings.ts";

/**
 * Reads the files that are set. Returns their texts, or a problem for each invalid file.
 * @param directory the directory for relative file names.
 */
export function readTls(
  section: "own" | "peers" | "redis",
  settings: Settings,
  directory: string,
): { readonly tls: RedisTls | undefined; readonly problems: readonly Problem[] } {
  const problems: Problem[] = [];
  const paths: Record<string, string> = {};
  const report = (file: "Cert" | "Key" | "Ca", words: string) => {
    const set = settings[`${section}Tls${file}`];
    const message = `${SETTINGS[`${section}Tls${file}`].path} ${words}${from(set)}`;
    problems.push({ message, place: set?.place });
  };
  const read = <T>(file: "Cert" | "Key" | "Ca", expected: string, parse: (pem: string) => T) => {
    const name = settings[`${section}Tls${file}`]?.value;
    if (name === undefined) return undefined;
    const path = resolve(directory, name);
    paths[file.toLowerCase()] = path;
    const got = `got ${JSON.stringify(path)}`;
    let pem: string;
    try {
      pem = readFileSync(path, "utf8");
    } catch (error) {
      report(file, `must be a file that can be read, ${got}: ${whyUnreadable(error)}`);
      return undefined;
    }
    try {
      return { pem, parsed: parse(pem) };
    } catch (error) {
      // The message must not contain the text of the file, which may be the private key.
      report(file, `must be ${expected} in PEM, ${got}: ${whyUnreadable(error)}`);
      return undefined;
    }
  };
  const parseCertificate = (pem: string) => new X509Certificate(pem);
  const cert = read("Cert", "a file with a certificate", parseCertificate);
  const key = read("Key", "a file with an unencrypted private key", createPrivateKey);
  const ca = read("Ca", "a file with the certificate of an authority", parseCertificate);
  if (cert !== undefined && key !== undefined && !cert.parsed.checkPrivateKey(key.parsed)) {
    const path = SETTINGS[`${section}TlsCert`].path;
    report("Key", `must be the key of the certificate of ${path}, got another one`);
  }
  const name = section === "own" ? undefined : settings[`${section}TlsName`]?.value;
  const found = Object.entries({ cert: cert?.pem, key: key?.pem, ca: ca?.pem, name });
  const tls = Object.fromEntries(found.filter(([, value]) => value !== undefined));
  if (Object.keys(tls).length === 0) return { tls: undefined, problems };
  // The ports follow changes of their files.
  return { tls: section === "redis" ? tls : Object.assign(tls, { paths }), problems };
}
