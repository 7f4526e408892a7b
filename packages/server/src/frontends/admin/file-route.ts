// GET /admin/v1/file: the policies of this node's file, for `tidegate config diff`. The command does the comparing, so
// that the service never loads a file which nobody has approved yet.
//
// A policy may have 100,000 overrides, so the JSON is written in steps, between which checks can run.

import { defineOverride } from "tidegate-control";
import { inSlices, type Steps, toIso } from "tidegate-control/base";
import { readRunTimeState } from "../../node/changes/compare-files.ts";
import type { Control } from "../../node/changes/control.ts";
import { type AdminCall, requirePermissionForAll, sharedNowMs } from "./admin-call.ts";
import { Output } from "./output.ts";

export async function getFile(call: AdminCall): Promise<Buffer> {
  const { node } = call;
  // A policy that the caller may not see would look like a new one.
  requirePermissionForAll(call);
  return inSlices(writePolicies(node.control, sharedNowMs(call)), node.timers);
}

/** Writes WrittenPolicies. */
function* writePolicies({ policies, changes: { log } }: Control, nowMs: number): Steps<Buffer> {
  const files = policies.listFile();
  const names = new Set([...files.keys(), ...log.policies()]);

  const output = new Output();
  output.add(`{"at":"${toIso(nowMs)}","policies":[`);
  let separator = "";
  for (const name of names) {
    const file = files.get(name);
    const { edit, plans } = yield* readRunTimeState(log, name, nowMs);
    if (file === undefined && edit === null && plans.size === 0) continue;

    const isImported = policies.sources?.[name]?.isImported === true;
    const fields = { name, isImported, definition: file?.definition ?? null, edit };
    // The object stays open for the two long lists.
    output.add(`${separator}${JSON.stringify(fields).slice(0, -1)},"overrides":`);
    yield* appendList(output, file?.overrides.values() ?? [], (override) => {
      return { key: override.key, ...defineOverride(override) };
    });
    output.add(',"assignedPlans":');
    yield* appendList(output, plans, ([key, plan]) => ({ key, plan }));
    output.add("}");
    separator = ",";
  }
  output.add("]}");
  return output.toBuffer();
}

function* appendList<Item>(
  output: Output,
  items: Iterable<Item>,
  show: (item: Item) => object,
): Steps {
  let separator = "";
  output.add("[");
  for (const item of items) {
    output.add(separator + JSON.stringify(show(item)));
    separator = ",";
    yield;
  }
  output.add("]");
}
