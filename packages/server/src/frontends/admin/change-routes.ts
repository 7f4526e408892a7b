// The routes under /admin/v1/changes that list the log of changes, and undo one.

import { requestError } from "tidegate/internal/options";
import { inSlices } from "tidegate-control/base";
import { readQuery } from "../../net/http/read-json.ts";
import { showChangeInWords } from "../../node/changes/change-states.ts";
import { findChange } from "../../node/changes/past-changes.ts";
import { buildUndoEdit } from "../../node/changes/undo.ts";
import { pageOfChanges } from "../../node/reports/pages.ts";
import type { ChangeEntry, ChangeList } from "../../node/resources.ts";
import { type AdminCall, requirePermission } from "./admin-call.ts";
import { type EditCall, recordEdit } from "./edits/record-change.ts";
import { changesQuery, DEFAULT_PAGE_SIZE, readTime } from "./queries.ts";

export async function listChanges(call: AdminCall): Promise<ChangeList> {
  const { control, timers } = call.node;
  const { log } = control.changes;
  const { revision } = control.policies;

  const {
    search = "",
    after: afterId,
    limit = DEFAULT_PAGE_SIZE,
    from,
    to,
  } = readQuery(changesQuery, call.query);
  const fromMs = from === undefined ? 0 : readTime("from", from);
  const endMs = to === undefined ? Infinity : readTime("to", to);
  const after = afterId === undefined ? undefined : log.find(afterId);
  if (afterId !== undefined && after === undefined) {
    throw requestError("after", "the id of a change", afterId);
  }

  const filter = { mayRead: (policy: string) => call.caller.may("read", policy), fromMs, endMs };
  const page = await inSlices(pageOfChanges(log, filter, { search, after, limit }), timers);
  return {
    revision,
    total: page.total,
    next: page.hasMore ? page.items.at(-1)?.id : undefined,
    changes: page.items.map((item) => showChangeInWords(call.node, item)),
  };
}

export function undo(call: EditCall): Promise<ChangeEntry> {
  return recordEdit(call, (log) => {
    const change = findChange(log, call.pathParameter, (policy) => call.caller.may("read", policy));
    requirePermission(call, change.policy);
    return buildUndoEdit(log, change, call.node.control.policies);
  });
}
