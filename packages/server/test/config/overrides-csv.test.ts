// A policy's `overridesFile` is a CSV file that puts keys on plans, with the columns key, plan and, optionally, until.
// Its rows are appended to the `overrides` of the YAML. A problem names its place as FILE:LINE:COLUMN. CSV_HEADER is
// the first line with its line break, so the first row is in line 2.

import assert from "node:assert/strict";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { anyCharacter, fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import {
  fitsCsv,
  readCsvRows,
  writeCsvHeader,
  writeCsvRow,
} from "../../src/config/overrides-csv.ts";
import { loadConfiguration } from "../../src/configuration.ts";
import { accepted, inDirectory, rejected } from "./support.ts";

const LAYOUT = { hasBillingDay: false };
const CSV_HEADER = writeCsvHeader(LAYOUT);
const writeCsvRows = (rows: readonly Parameters<typeof writeCsvRow>[0][]) =>
  rows.map((row) => writeCsvRow(row, LAYOUT)).join("");

const YAML = `policies:
  api:
    limits: &l [{ algorithm: fixed-window, limit: 1, window: 1s }]
    plans: { pro: *l, pro-plus: *l }
    overridesFile: c.csv
    overrides: [{ key: "2001:db8::/64", blocked: true }]
`;

/** Loads a configuration with `csv` as the file c.csv. */
function loadWithCsv(csv: string | Uint8Array, yaml = YAML) {
  return inDirectory({ "tidegate.yaml": yaml, "c.csv": csv }, (directory) =>
    loadConfiguration({ environment: {}, directory }),
  );
}

test("the example of the documentation has two customers", async () => {
  const blocks = codeBlocks("docs/configuration.md");
  const csvIndex = blocks.findIndex(({ language }) => language === "csv");
  // The YAML that names the file is the block before it.
  const yaml = blocks[csvIndex - 1]!.code.replace("customers.csv", "c.csv");

  assert.equal(
    accepted(await loadWithCsv(blocks[csvIndex]!.code, yaml)).policies.api!.overrides!.length,
    2,
  );
});

test("a row is never a pattern or a range, and is written back as it was", async () => {
  const rows = "a*,pro,\n0.0.0.0/0,pro,\n::/0,pro,\n2001:db8:1:2::/64,pro,\n";
  const loaded = await loadWithCsv(CSV_HEADER + rows);

  const overrides = accepted(loaded).policies.api!.overrides!.slice(1);
  assert.deepEqual(
    overrides.map(({ key }) => key),
    ["exact(a*)", "exact(0.0.0.0/0)", "exact(::/0)", "2001:db8:1:2::/64"],
  );
  assert.match(JSON.stringify(loaded), /c.csv:2: key ..a\*.. matches only itself/);
  assert.equal(writeCsvRows(overrides.filter(fitsCsv)), rows);
  assert.equal(fitsCsv({ key: "10.0.0.0/8", plan: "pro" }), false);
});

const UNTIL = "2099-01-31T12:00:00+01:00";

/** The same two rows in three dialects. The second key is a,"b", which needs quotes. */
const CSV_BY_WRITER = {
  "a program": `key,plan,until\n007,pro,\n"a,""b""",pro-plus,${UNTIL}`,
  "a spreadsheet": `\ufeffKey;Plan;Until\r\n007;pro;\r\n"a,""b""";pro-plus;${UNTIL}\r\n;;\r\n\r\n`,
  "a database": `"plan","until","key"\n"pro",,"007"\n"pro-plus","2099-01-31 12:00:00+01","a,""b"""\n`,
};

for (const [writer, csv] of Object.entries(CSV_BY_WRITER)) {
  test(`the rows that ${writer} writes follow the overrides of the policy`, async () => {
    const { overrides, ...others } = accepted(await loadWithCsv(csv)).policies.api!;

    assert.deepEqual(overrides, [
      { key: "2001:db8::/64", blocked: true },
      { key: "007", plan: "pro" },
      { key: 'a,"b"', plan: "pro-plus", until: UNTIL },
    ]);
    assert.deepEqual(Object.keys(others), ["limits", "plans"]);
  });
}

const CLEAN = "key,plan,until\nacme,pro,\nM\u00fcller,pro-plus,2099-01-31T12:00:00Z\n";
const [HEADER, FIRST, SECOND] = CLEAN.split(/(?<=\n)/);

for (const [quirk, csv] of Object.entries({
  "padded cells": CLEAN.replaceAll(",", "  , "),
  "a no-break space after a key": CLEAN.replace("acme", "acme\u00a0"),
  "spaces around quotes": CLEAN.replace("acme", ' "acme" '),
  "a key that is marked as text": CLEAN.replace("acme", '="acme"'),
  tabs: CLEAN.replaceAll(",", "\t"),
  "CR as the line end": CLEAN.replaceAll("\n", "\r"),
  "UTF-16": Buffer.from(`\ufeff${CLEAN}`, "utf16le"),
  "a title with other delimiters": `Customers, in January\n;;\n${CLEAN.replaceAll(",", ";")}`,
  "a title that names a plan": `Plan,Pro,\nDate,2026-01-31\n${CLEAN}`,
  "blank lines": `\n${CLEAN}  \n,,\n`,
  "empty columns": CLEAN.replace(/^.+$/gm, ",$&,,"),
  "a repeated header": `${HEADER}${FIRST}\ufeffPlan,Key,Until\npro-plus,M\u00fcller,2099-01-31T12:00:00Z`,
  "a row above the header": `${FIRST}${HEADER}${SECOND}`,
  "a note with a line break": CLEAN.replace("until", "until,Notes")
    .replace("pro,", 'pro,,"a\nb"')
    .replace("Z", "Z,"),
  "plans in capitals": CLEAN.replace("pro,", "Pro,").replace("pro-plus", "PRO-PLUS"),
  NULL: `${CLEAN.replace("pro,", "pro,NULL")}other,NULL,\\N`,
  "a time in UTC": CLEAN.replace("T12:00:00Z", " 12:00:00 UTC"),
})) {
  test(`a file with ${quirk} has the rows of the clean one`, async () => {
    assert.deepEqual(accepted(await loadWithCsv(csv)).policies.api!.overrides!.slice(1), [
      { key: "acme", plan: "pro" },
      { key: "M\u00fcller", plan: "pro-plus", until: "2099-01-31T12:00:00Z" },
    ]);
  });
}

test("a key in quotes keeps its spaces", async () => {
  const { overrides } = accepted(await loadWithCsv('key,plan\n" a , b ",pro')).policies.api!;
  assert.equal(overrides![1]!.key, " a , b ");
});

test("a key with an invisible end gets a warning with its line", async () => {
  const padded = await loadWithCsv('key,plan\na,pro\n"b  ",pro\n"c  ",pro');
  assert.match(padded.warnings.join("\n"), /^c.csv:3: key "b {2}" .* a space.*\(2 keys/m);

  const pasted = await loadWithCsv("key,plan\n\u200bacme,pro");
  assert.match(pasted.warnings.join("\n"), /^c.csv:2: key .* U\+200B/m);

  const fixedWidth = await loadWithCsv("key,plan\nacme\0\0,pro");
  assert.match(fixedWidth.warnings.join("\n"), /^c.csv:2: key .* U\+0000/m);
});

test("a key that an export has probably changed gets a warning with its line", async () => {
  for (const key of ["'acme'", "'12345", "12345.0"]) {
    const { warnings } = await loadWithCsv(`key,plan\no'neil,pro\n1.0,pro\n${key},pro`);
    assert.match(warnings.join("\n"), /^c.csv:4: key .*, which requests must have too$/m);
  }
});

test("a table of psql is rejected for its delimiter", async () => {
  const problems = rejected(await loadWithCsv(" key | plan\n-----+-----\n a   | pro"));
  assert.match(problems.join(), /^c.csv:1:1: the columns are separated by "\|"/);
});

test("a key with a combining accent gets a warning with its line", async () => {
  const { warnings } = await loadWithCsv("key,plan\nm\u00fcller,pro\nmu\u0308ller,pro");
  assert.match(warnings.join("\n"), /^c.csv:3: key .*\(not NFC\), which requests must have too$/m);
});

test("exported keys that resemble a missing value or a rounded number are read back", async () => {
  const rows = ["NULL", "null", "\\N", "1e15"].map((key) => ({ key, plan: "pro" }));
  const { policies } = accepted(await loadWithCsv(CSV_HEADER + writeCsvRows(rows)));
  assert.deepEqual(policies.api!.overrides!.slice(1), rows);
});

test("the case of a plan counts if two plans differ in nothing else", async () => {
  const yaml = YAML.replace("pro-plus", "PRO");

  assert.equal(
    accepted(await loadWithCsv("key,plan\na,PRO", yaml)).policies.api!.overrides![1]!.plan,
    "PRO",
  );
  assert.match(
    rejected(await loadWithCsv("key,plan\na,Pro", yaml)).join(),
    /plan must be .*got "Pro"/,
  );
});

const WRONG_FILES = [
  // The header.
  {
    name: "an empty file",
    csv: "",
    expected: /^c.csv:1:1: the first line must name .* the file is empty$/,
  },
  {
    name: "no header",
    csv: "a,pro,\n",
    expected: /^c.csv:1:1: the first line must name .*, got "a,pro,"$/,
  },
  {
    name: "an unknown column",
    csv: "key,plan,untill\n",
    expected: /^c.csv:1:1: the column "untill" is unknown/,
  },
  {
    name: "a column twice",
    csv: "key,plan,key\n",
    expected: /^c.csv:1:1: the column key is named twice$/,
  },
  {
    name: "a cell without a column",
    csv: "key,plan,\na,pro,2099-01-31T12:00:00Z",
    expected: /^c.csv:2:1: "2099.*" is in a column without a name/,
  },
  {
    name: "a workbook",
    csv: "PK\x03\x04\x14\0\0",
    expected: /^c.csv:1:1: the file is not text: save it as CSV/,
  },

  {
    name: "an unknown plan above the header",
    csv: "acme,proo\nkey,plan\nzeta,pro",
    expected: /^c.csv:1:1: "acme,proo" is above the header, and may be a row or a title/,
  },
  {
    name: "a long row above the header",
    csv: "acme,pro,,x\nkey,plan,until\nzeta,pro,",
    expected: /^c.csv:1:1: the row must have 3 fields/,
  },
  {
    name: "an open quote above the header",
    csv: '"acme,pro\nkey,plan\nzeta,pro',
    expected: /^c.csv:1:1: the row is not valid CSV/,
  },
  {
    name: "a title that may be a customer",
    csv: "Report,Pro\nkey,plan\nzeta,pro",
    expected: /^c.csv:1:1: "Report,Pro" is above the header/,
  },

  // The syntax and the encoding.
  {
    name: "a short row",
    csv: `${CSV_HEADER}a,pro,\nb,pr`,
    expected: /^c.csv:3:1: the row must have 3 fields .*, got 2$/,
  },
  {
    name: "an open quote",
    csv: `${CSV_HEADER}\n"a,pro,\nb,pro,\n`,
    expected: /^c.csv:3:1: the row is not valid CSV: put quotes/,
  },
  {
    name: "Latin-1",
    csv: Buffer.from(`${CSV_HEADER}\u00fc,pro,\n`, "latin1"),
    expected: /^c.csv:2:1: key .* has bytes that are not UTF-8/,
  },

  // The values of a row. In the first case, a quoted key spans lines 2 and 3.
  {
    name: "an unknown plan",
    csv: `${CSV_HEADER}"a\r\nb",pro,\r\nc,pr0,`,
    expected: /^c.csv:4:1: plan must be .*"pr0".*mean.*pro/,
  },
  {
    name: "an empty key",
    csv: `${CSV_HEADER},pro,`,
    expected: /^c.csv:2:1: key must be a key or pattern/,
  },
  {
    name: "a rounded key",
    csv: `${CSV_HEADER}a,pro,\n"1,23457E+15",pro,`,
    expected: /^c.csv:3:1: key "1,23457E\+15" is a number that a spreadsheet has rounded/,
  },
  ...["1.23457e+15", "1.23457E+015", "1.23457E15"].map((key) => ({
    name: `the rounded key ${key}`,
    csv: `${CSV_HEADER}${key},pro,`,
    expected: /^c.csv:2:1: key .* a spreadsheet has rounded/,
  })),
  ...["NULL", "\\N"].map((key) => ({
    name: `the key ${key}`,
    csv: `plan,key\n"pro",${key}`,
    expected: /^c.csv:2:1: key .* stands for a missing value/,
  })),
  {
    name: "padding within quotes",
    csv: 'key,plan\n"acme    ","pro   "',
    expected: /^c.csv:2:1: key "acme {4}" and its plan are padded/,
  },
  {
    name: "a time without a zone",
    csv: `${CSV_HEADER}a,pro,2099-01-31 12:00:00`,
    expected: /^c.csv:2:1: until must be a time with its offset/,
  },
  {
    name: "a date in an unknown order",
    csv: `${CSV_HEADER}a,pro,03/04/2099 12:00 UTC`,
    expected: /^c.csv:2:1: until .*the day or the month may come first/,
  },
  {
    name: "a day without a time",
    csv: `${CSV_HEADER}a,pro,2099-01-01`,
    expected: /^c.csv:2:1: until must be a time with its/,
  },
  {
    name: "a repeated key",
    csv: `${CSV_HEADER}a,pro,\na,pro,`,
    expected: /^c.csv:3:1: key "a" is .* first as the row at c.csv:2$/,
  },
  {
    name: "a key of the YAML",
    csv: `${CSV_HEADER}2001:DB8::/64,pro,`,
    expected: /^c.csv:2:1: .* policies.api.overrides\[0\]$/,
  },
] as const;

for (const { name, csv, expected } of WRONG_FILES) {
  test(`reports ${name} with its line`, async () => {
    const problems = rejected(await loadWithCsv(csv));

    assert.equal(problems.length, 1, problems.join("\n"));
    assert.match(problems[0]!, expected);
  });
}

test("a missing file is reported at its setting, and is watched", async () => {
  const loaded = await loadWithCsv(CSV_HEADER, YAML.replace("c.csv", "d.csv"));

  assert.match(rejected(loaded).join(), /^tidegate.yaml:5:20: .*overridesFile .*no such file$/);
  // `versions` lists the files to watch, each with its state.
  assert.match(loaded.versions.join(), /d\.csv,missing$/);
});

test("only the first hundred problems are listed", async () => {
  const problems = rejected(await loadWithCsv(CSV_HEADER + "a,gold,\n".repeat(150)));

  // A line with the total comes first.
  assert.equal(problems.length, 101);
  assert.equal(problems[0], "c.csv has 150 problems; the first 100 are listed");
});

test("warnings name the line of a row", async () => {
  const forwardAuth = "forwardAuth: { web: { policy: api, key: ip } }";
  const { warnings } = await loadWithCsv(
    `${CSV_HEADER}192.0.2.1,pro,2020-01-01T00:00:00Z\nann,pro,`,
    YAML + forwardAuth,
  );

  assert.match(warnings.join("\n"), /^the row at c.csv:2 has no effect, because it ended/m);
  assert.match(warnings.join("\n"), /^the row at c.csv:3 has no effect on forwardAuth.web/m);
});

test("rows that are written page by page are read back, whatever their keys are", async () => {
  const awkwardCharacter = fc.constantFrom(...'a ,;\t"\r\n\0\ufeff\ufffd#=\u{1f600}');
  const key = fc.oneof(
    fc.string({ unit: awkwardCharacter, minLength: 1 }),
    fc.string({ unit: anyCharacter, minLength: 1 }),
  );
  const row = fc.record(
    { key, plan: fc.constant("pro"), until: fc.constant(UNTIL) },
    { requiredKeys: ["key", "plan"], noNullPrototype: true },
  );

  await fc.assert(
    fc.property(fc.array(fc.array(row.filter(fitsCsv))), (pages) => {
      const rows: object[] = [];
      const bytes = Buffer.from(CSV_HEADER + pages.map(writeCsvRows).join(""));

      const problem = readCsvRows(bytes, ["pro"], (readRow) => rows.push(readRow));

      assert.equal(problem, undefined);
      assert.deepEqual(rows, pages.flat());
    }),
  );
});

test("only a plan for a key that a file and a spreadsheet keep fits into a row", () => {
  for (const key of ["=1+1", "+49", "-1", "@a", " =a", "1.23457E+15"])
    assert.ok(!fitsCsv({ key, plan: "pro" }), key);
  assert.ok(fitsCsv({ key: "a", plan: "pro", until: 1 }));
  assert.ok(!fitsCsv({ key: "\ud800", plan: "pro" }));
  assert.ok(!fitsCsv({ key: "a", plan: "pro", limits: [] }));
  assert.ok(!fitsCsv({ key: "a", blocked: true }));
});

test("a row may have a billing day, with or without a plan", async () => {
  const rows = [
    { key: "ada", plan: "pro", billingDay: 15 },
    { key: "bob", billingDay: "03-20" },
    { key: "cy", plan: "pro" },
  ];
  const layout = { hasBillingDay: true };
  const written = writeCsvHeader(layout) + rows.map((row) => writeCsvRow(row, layout)).join("");
  const exported = "key,Plan,Billing Day\nada,pro,15\nbob,NULL,03-20\ncy,pro,NULL\ndee,NULL,NULL";
  for (const csv of [written, exported]) {
    const { policies } = accepted(await loadWithCsv(csv));
    assert.deepEqual(policies.api!.overrides!.slice(-3), rows);
  }

  const problems = rejected(await loadWithCsv("key,plan,billing_day\nada,pro,32"));
  assert.match(JSON.stringify(problems), /billingDay must be a day of the month/);
});

test("a billing day or a plan may have a decimal mark, as pandas and spreadsheets write it", () => {
  for (const csv of [
    "key,plan,billingDay\nacme,2.0,15.0\n",
    "key;plan;billingDay\nacme;2,0;15,0\n",
  ]) {
    const rows: unknown[] = [];
    readCsvRows(Buffer.from(csv), ["1", "2"], (row) => rows.push(row));
    assert.deepEqual(rows, [{ key: "acme", plan: "2", billingDay: 15 }]);
  }
});
