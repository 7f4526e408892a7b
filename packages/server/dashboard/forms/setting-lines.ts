// The lines of the form for a key's settings, and the request that their fields amount to. A setting has a line for
// each change that the key has, temporary or standing. Without any, it has one line with the value that applies now.
//
// A line's id is its index, and its fields are named like "3.plan". Only the lines that the user has edited are sent.

import { canonicalKey } from "tidegate/internal/options";
import type { Setting, SettingList } from "../../src/node/reports/explanation-resources.ts";
import type { OverrideEntry } from "../../src/node/resources.ts";
import { describeChangedOptions, fieldName, readLimits } from "./limit-values.ts";
import { formatExpiry, readExpiry } from "./override-fields.tsx";

type Value = NonNullable<Setting["now"]["value"]>;

export interface Line {
  setting: string;
  label: string;
  /** The value with which its fields start. */
  value: Value;
  /** The change that it edits. Absent if the value comes from elsewhere, so that it can get no end. */
  change?: OverrideEntry | undefined;
  /** The text with which its end starts. */
  end: string;
}

/** What a line adds to the request. */
export interface LineEdit {
  id: number;
  set?: object | undefined;
  remove?: ReturnType<typeof removalOf> | undefined;
}

export const NEW_LIMIT: Line = { setting: "", label: "New limit", value: {}, end: "1 hour" };

export function listLines({ key }: SettingList, settings: readonly Setting[]): Line[] {
  return settings.flatMap(({ setting, label, now, changes }): Line[] => {
    const usual = now.value ?? {};
    const own = changes.filter((change) => canonicalKey(change.key) === canonicalKey(key));
    if (own.length > 0) {
      // A limit that is off shows its usual numbers, in case it is switched on.
      return own.map((change) => {
        const value = change.off ? { ...usual, ...change } : change;
        return { setting, label, value, change, end: formatExpiry(change) };
      });
    }

    // The plan and the day of a request are not assigned, so choosing the same ones is a change.
    const isTerm = setting === "plan" || setting === "billingDay";
    const value = isTerm && now.source === "request" ? {} : usual;
    return [{ setting, label, value, end: isTerm ? "never" : "1 hour" }];
  });
}

export function removalOf(setting: string, { until }: OverrideEntry) {
  return { setting, temporary: until !== undefined };
}

export function readEdits(fields: FormData, lines: readonly Line[]): LineEdit[] {
  return lines.flatMap((line, id): LineEdit[] => {
    const { setting, change } = line;
    const remove = change && removalOf(setting, change);
    if (fields.has(fieldName(id, "remove"))) return [{ id, remove }];

    const { value, isEdited } = readValue(fields, lines, id);
    const end = String(fields.get(fieldName(id, "for")) ?? line.end).trim();
    if (!isEdited && (change === undefined || end === line.end)) return [];
    if (value === undefined) return remove ? [{ id, remove }] : [];

    // Another value with an end covers a standing change. Any other edit replaces the change.
    const expiry = readExpiry(end, change);
    const covers = isEdited && change?.until === undefined && Object.keys(expiry).length > 0;
    return [{ id, set: { ...value, ...expiry }, remove: covers ? undefined : remove }];
  });
}

/**
 * Returns a line whose change the edit of another line would overwrite. For example, a standing value that gets an end
 * takes the place of the setting's temporary one.
 */
export function findOverwritten(
  edits: readonly LineEdit[],
  lines: readonly Line[],
): Line | undefined {
  return lines.find(({ setting, change }, id) => {
    if (change === undefined || edits.some((edit) => edit.id === id && edit.remove)) return false;
    const takesItsPlace = (set: object) =>
      ("for" in set || "until" in set) === (change.until !== undefined);
    return edits.some(
      (edit) => lines[edit.id]!.setting === setting && edit.set && takesItsPlace(edit.set),
    );
  });
}

/** Returns the value in the fields of a line; undefined if they are empty. */
function readValue(fields: FormData, lines: readonly Line[], id: number) {
  const { setting, value: initial } = lines[id]!;
  const text = fields.get(fieldName(id, setting))?.toString().trim();

  if (setting === "plan" || setting === "billingDay") {
    const parsed = setting === "billingDay" && /^\d+$/.test(text ?? "") ? Number(text) : text;
    return {
      value: text ? { [setting]: parsed } : undefined,
      isEdited: (parsed || undefined) !== initial[setting],
    };
  }
  if (setting === "block" || setting === "unlimited") {
    const flag = setting === "block" ? "blocked" : setting;
    const isOn = text !== undefined;
    return {
      value: isOn ? { [flag]: true } : undefined,
      isEdited: (isOn && !initial[flag]) || (!isOn && isOwnFlag(lines[id]!)),
    };
  }

  if (fields.has(fieldName(id, "off"))) {
    return { value: { off: setting.slice("limit ".length) }, isEdited: !initial.off };
  }
  const limit = readLimits(
    fields,
    lines.map(({ value }) => value.limits?.[0] ?? {}),
  ).get(id);
  if (limit === undefined) return { value: undefined, isEdited: false };
  const isEdited =
    initial.off !== undefined || describeChangedOptions(initial.limits?.[0], limit).length > 0;
  return { value: { limits: [limit] }, isEdited };
}

/** Only the key's own block or `unlimited` can be unticked. */
export function isOwnFlag({ change }: Line): boolean {
  return Boolean(change?.blocked || change?.unlimited);
}
