// Reads the section `access` of a file. Its errors never show a value that could be a token.

import { TidegateError } from "tidegate";
import { optionError } from "tidegate/validation";
import { ANONYMOUS, type Grant, LOCAL, RIGHTS, type Right } from "../access/caller.ts";
import type { AccessConfiguration, CallerConfiguration } from "../configuration.ts";
import type { Environment } from "./environment.ts";
import { hashVariable } from "./token-variables.ts";
import { type Check, oneOf } from "./validators.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

const GRANT_KEYS = ["rights", "policies"];
const CREDENTIAL_KEYS = ["tokenHash", "tokenVariable", "certificate"];
const CALLER = "{ tokenVariable: SHOP_TOKEN, rights: [check] }";
const EXAMPLE = `{ callers: { shop: ${CALLER} } }`;

/** Reads the section, and reports its problems to the file. */
export function readAccess(
  file: YamlFile,
  section: Field,
  environment: Environment,
): AccessConfiguration {
  const fields = file.readMap(section, ["anonymous", "callers"], EXAMPLE);
  const [open, listed] = [fields?.get("anonymous"), fields?.get("callers")];
  const entries = listed && file.readMap(listed, undefined, `{ shop: ${CALLER} }`);
  const owners = new Map<string, string>();
  const callers = Object.fromEntries(
    [...(entries ?? [])].map(([name, field]) => {
      return [name, readCaller(file, field, environment, owners)];
    }),
  );
  if (open === undefined) return { callers };
  const grant = file.readMap(open, GRANT_KEYS, "{ rights: [check, hold] }");
  return { callers, anonymous: readGrant(file, open, grant, ["check", "hold"]) };
}

/** @param owners the path of the caller of each credential so far. */
function readCaller(
  file: YamlFile,
  caller: Field,
  environment: Environment,
  owners: Map<string, string>,
): CallerConfiguration {
  const { name, path } = caller;
  if (!isCallerName(name)) file.report(caller.key, `the name of ${path} must have ${CALLER_NAME}`);
  const fields = file.readMap(caller, [...CREDENTIAL_KEYS, ...GRANT_KEYS], CALLER);
  if (fields !== undefined && !CREDENTIAL_KEYS.some((key) => fields.has(key))) {
    file.report(caller.key, `${path} must have one of ${CREDENTIAL_KEYS.join(", ")}`);
  }
  const read = (key: string, check: Check<string>) => {
    return readAll(file, fields?.get(key), (field, value) => {
      const credential = check(field, value);
      const owner = owners.get(credential) ?? path;
      if (owner !== path)
        throw invalid(`${field} must identify one caller, but ${owner} has the same`);
      owners.set(credential, path);
      return credential;
    });
  };
  const tokenHashes = [
    ...read("tokenHash", validateHash),
    ...read("tokenVariable", (field, value) => readVariable(field, value, environment)),
  ];
  const certificateNames = read("certificate", validateCertificateName);
  return { tokenHashes, certificateNames, ...readGrant(file, caller, fields, RIGHTS) };
}

function readGrant(
  file: YamlFile,
  owner: Field,
  fields: ReadonlyMap<string, Field> | undefined,
  allowed: readonly Right[],
): Grant {
  if (fields?.has("rights") === false) {
    file.report(owner.key, `${owner.path}.rights is missing: list some of ${allowed.join(", ")}`);
  }
  const rights = readAll(file, fields?.get("rights"), oneOf(allowed));
  const policies = fields?.get("policies");
  if (policies === undefined) return { rights };
  return { rights, policies: readAll(file, policies, validatePolicyPattern) };
}

/** Reads one value, or a list of at least one. */
export function readAll<T>(file: YamlFile, field: Field | undefined, check: Check<T>): T[] {
  if (field === undefined) return [];
  const items = file.readItems(field) === undefined ? [field] : file.readList(field, "a list")!;
  if (items.length === 0) file.report(field, `${field.path} must have at least one entry`);
  return items.flatMap((item) => file.readValue(item, check, file.readText(item)) ?? []);
}

const CALLER_NAME = `1 to 64 letters, digits or "_.@-", and be neither "${ANONYMOUS}" nor "${LOCAL}"`;

function isCallerName(name: string): boolean {
  return /^[\w.@-]{1,64}$/.test(name) && name !== ANONYMOUS && name !== LOCAL;
}

function validatePolicyPattern(field: string, value: unknown): string {
  if (typeof value === "string" && /^(?!$)[\w.-]*\*?$/.test(value)) return value;
  throw optionError(field, 'the name of a policy, or a prefix such as "shop-*"', value);
}

function validateCertificateName(field: string, value: unknown): string {
  if (typeof value === "string" && /^[^,="*]+$/.test(value)) return value;
  throw optionError(field, "one whole name in a certificate, such as shop.example.org", value);
}

function validateHash(field: string, value: unknown): string {
  if (typeof value === "string" && /^sha256:[\da-f]{64}$/i.test(value)) return value.toLowerCase();
  const expected = '"sha256:" and 64 hexadecimal digits, as `tidegate token new` prints it';
  throw invalid(`${field} must be ${expected}, not the token itself`);
}

function readVariable(field: string, value: unknown, environment: Environment): string {
  if (typeof value === "string" && /^[A-Z_][A-Z\d_]*$/.test(value)) {
    return hashVariable(`${field} names ${value}, which`, environment[value]);
  }
  const expected = "the name of an environment variable in capitals, such as SHOP_TOKEN";
  throw invalid(`${field} must be ${expected}, not the token itself`);
}

function invalid(message: string): TidegateError {
  return new TidegateError("INVALID_OPTION", message);
}
