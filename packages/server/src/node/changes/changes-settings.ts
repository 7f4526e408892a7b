// The section `changes`: the file in which a node keeps the changes made at run time.

import { optional, type SectionOf, section } from "tidegate-schema";
import { fileName } from "../../config/file-name.ts";

const file = optional(fileName("the name of a file", { asWritten: false }), {
  description:
    "the file in which this node keeps [changes made at run time](admin.md#where-changes-are-kept)",
  otherwise: "`port-PORT/changes.jsonl` in `data.directory`",
});

export const changesSchema = { changes: optional(section({ file }, "{ file: changes.jsonl }")) };

export type ChangesSettings = SectionOf<typeof changesSchema>;
