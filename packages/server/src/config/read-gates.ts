// Reads the section `gates` of a file.

import { MAX_UNITS, optionError, validateNumber, validateWord } from "tidegate/validation";
import type { Gate } from "../doors/gate/gate.ts";
import type { KeyPart } from "../doors/key-forms.ts";
import { validateForProxy } from "../doors/proxy-policy.ts";
import { readAll } from "./read-access.ts";
import type { ReadPolicies } from "./read-policies.ts";
import { type Check, countTo } from "./validators.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

const GATE = "{ policy: api, key: address }";

/** Reads the gates by name. They are valid only if the file has no problems afterwards. */
export function readGates(
  file: YamlFile,
  section: Field,
  policies: ReadPolicies,
): Map<string, Gate> {
  const fields = file.readMap(section, undefined, `{ web: ${GATE} }`) ?? [];
  return new Map([...fields].map(([name, field]) => [name, readGate(file, field, policies)]));
}

function readGate(file: YamlFile, gate: Field, policies: ReadPolicies): Gate {
  if (!/^[\w-]{1,64}$/.test(gate.name))
    file.report(gate.key, `the name of ${gate.path} must have 1 to 64 letters, digits, "_" or "-"`);
  const fields = file.readMap(gate, ["policy", "key", "cost", "deniedStatus", "trustedHops"], GATE);
  for (const name of ["policy", "key"]) {
    if (fields?.has(name) === false)
      file.report(gate.key, `${gate.path}.${name} is missing: write a gate such as ${GATE}`);
  }
  const read = <T>(name: string, check: Check<T>) => {
    const field = fields?.get(name);
    return (
      field && file.readValue(field, check, name === "policy" ? file.readText(field) : undefined)
    );
  };
  return {
    policy: read("policy", (field, value) => validatePolicy(field, value, policies)) ?? "",
    // A repeated header could make the key too long.
    key: [...new Set(readAll(file, fields?.get("key"), validateKeyPart))],
    cost: read("cost", countTo(MAX_UNITS)) ?? 1,
    deniedStatus: read("deniedStatus", (field, value) =>
      validateNumber(field, value, { least: 400, most: 599, whole: true }),
    ),
    trustedHops:
      read("trustedHops", (field, value) =>
        validateNumber(field, value, { least: 0, most: 16, whole: true }),
      ) ?? 0,
  };
}

/** Checks the name of a policy that decides for a proxy. */
export function validatePolicy(
  field: string,
  value: unknown,
  { names, policies }: ReadPolicies,
): string {
  const name = validateWord(field, value, names);
  validateForProxy(field, name, policies.get(name));
  return name;
}

function validateKeyPart(field: string, value: unknown): KeyPart {
  if (typeof value === "string" && /^(address|path|method|header:[\w-]+)$/.test(value))
    return value.toLowerCase() as KeyPart;
  throw optionError(
    field,
    "address, path, method, or a header such as header:X-Api-Key (without a space)",
    value,
  );
}
