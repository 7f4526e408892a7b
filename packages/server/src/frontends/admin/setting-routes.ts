// The routes that save and preview several settings of a key at once, each with its own end. The path parameter is the
// name of the policy.

import { requestError, unmarkExact } from "tidegate/internal/options";
import { cellNameOf, type SettingValue, splitOverride } from "tidegate-control";
import type { OutputOf } from "tidegate-schema";
import { ProblemError } from "../../base/problem.ts";
import { describeLastChange } from "../../node/changes/change-errors.ts";
import { type KeyEdit, writeCells } from "../../node/changes/key-edits.ts";
import type { SettingList } from "../../node/reports/explanation-resources.ts";
import { listSettings } from "../../node/reports/key-settings.ts";
import { findRecord } from "../../node/reports/peek-key.ts";
import { showPolicy } from "../../node/reports/policy-list.ts";
import type { ChangeEntry } from "../../node/resources.ts";
import {
  type AdminCall,
  findPolicy,
  readOverrideKey,
  requirePermission,
  sharedNowMs,
} from "./admin-call.ts";
import { recordOrSuggestFile } from "./edits/file-remedy.ts";
import { readBody, readEnd, readOverride } from "./edits/read-body.ts";
import type { EditCall } from "./edits/record-change.ts";
import { previewRequest } from "./edits/request-bodies.ts";
import { requireFit } from "./edits/setting-edits.ts";

type SettingsRequest = OutputOf<typeof previewRequest>;
type Item = NonNullable<SettingsRequest["set"]>[number];

export function saveSettings(call: EditCall, request: SettingsRequest): Promise<ChangeEntry> {
  requirePermission(call, call.pathParameter);
  return recordOrSuggestFile(call, () => {
    const edit = buildEdit(call, request);
    if (Object.keys(edit.cells).length === 0)
      throw requestError("set", "a list of settings", request.set);
    requireFit(call, edit);
    return edit;
  });
}

export async function previewSettings(call: AdminCall): Promise<SettingList> {
  const request = readBody(previewRequest, call.body);
  const { name: policy } = findPolicy(call, call.pathParameter);
  const subject = { policy, key: unmarkExact(request.key) };
  const record = await findRecord(call.node, subject);

  const edit = buildEdit(call, request);
  const trial = { ...requireFit(call, edit), key: edit.key };
  return {
    key: edit.key,
    revision: call.node.control.policies.revision,
    settings: listSettings(call.node, { ...subject, ...record?.choice }, trial),
  };
}

function buildEdit(
  call: AdminCall,
  { key: named, set = [], remove = [] }: SettingsRequest,
): KeyEdit {
  const { name: policy } = findPolicy(call, call.pathParameter);
  const key = readOverrideKey(call, named);
  const { policies, changes } = call.node.control;
  const current = policies.cellsOf(policy, key);

  const values = set.flatMap((item, index) => readItem(call, key, item, ["set", index]));
  const names = values.map(cellNameOf);
  const repeated = names.find((name, index) => names.indexOf(name) < index);
  if (repeated !== undefined) {
    throw new ProblemError(
      "invalid-request",
      `The ${repeated} would get two values. Keep one of them.`,
      "set",
    );
  }

  const removed = remove.flatMap(({ setting, temporary }) => {
    const name = temporary ? `temporary ${setting}` : setting;
    const cells = current.filter(({ value }) => cellNameOf(value) === name);
    if (cells.length > 0) return cells;

    const last = changes.log.lastToWrite(policy, key, name);
    const cause = last ? `${describeLastChange(last)} ` : "";
    throw new ProblemError(
      "not-found",
      `${cause}The key has no ${name} now, so nothing was changed.`,
    );
  });
  return { policy, key, cells: writeCells(current, values, removed) };
}

function readItem(call: AdminCall, key: string, item: Item, path: ["set", number]): SettingValue[] {
  const { off, ...fields } = item;
  if (off === undefined) return splitOverride(readOverride(call, { ...fields, key }, path));

  const { for: _, until: __, ...others } = fields;
  const [other] = Object.keys(others);
  if (other !== undefined)
    throw requestError(`set[${path[1]}].${other}`, "left out if off is set", off);

  const subject = { policy: call.pathParameter, key: unmarkExact(key) };
  const { baseLimits } = showPolicy(call.node.control.policies, subject.policy);
  const isKnown =
    Object.values(baseLimits).some((limits) => limits.some(({ name }) => name === off)) ||
    listSettings(call.node, subject).some(({ setting }) => setting === `limit ${off}`);
  if (!isKnown) throw requestError(`set[${path[1]}].off`, "the id of one of the key's limits", off);
  return [{ off: [off], ...readEnd(fields, sharedNowMs(call), path) }];
}
