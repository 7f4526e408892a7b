// Values that this version of Tidegate never writes to Redis, and must ignore there. A real value begins with its
// rules, such as "tb,100000,1,10" (token bucket: microseconds, units, capacity) or "fw,3600000000" (fixed window:
// microseconds); "sw", "sl", "cw" and "cc" are the sliding window, log, calendar window and concurrency. A "ledger"
// lists the open reservations of a key, and a "record" keeps the decision of a call with an id.

export const doubles = (...numbers: number[]) => Buffer.from(new Float64Array(numbers).buffer);
/** A stored value is its rules as text, up to a "|", and then their states as doubles. */
export const bytesOf = (head: string, ...numbers: number[]) => {
  return Buffer.concat([Buffer.from(head), doubles(...numbers)]);
};

export const NOW_US = Date.UTC(2026, 5, 1, 12) * 1_000;
export const IN_AN_HOUR_US = NOW_US + 3_600_000_000;

/** One reservation in a ledger: four doubles and eight bytes of text. */
const hold = (at: number, held: number, until = IN_AN_HOUR_US) =>
  Buffer.concat([doubles(at, 0, held, until), Buffer.alloc(8, " ")]);
export const HOLD_BYTES = 40;

/** A ledger follows the state of a key. The last of its first three doubles is the number of its holds. */
const ledger = (count: number, ...rest: Buffer[]) =>
  Buffer.concat([doubles(IN_AN_HOUR_US, 0, count), ...rest]);
export const LEDGER_HEAD_BYTES = 3 * 8;

/** More numbers than Lua can unpack at once. */
const MANY = new Array<number>(20_000).fill(1);

export const FOREIGN: readonly Buffer[] = [
  // Texts of other programs, and rules without a state.
  ...[
    "",
    "|",
    ";",
    ";;|",
    "0",
    "hello",
    '{"count":5}',
    "tb",
    "tb,100000,1,10",
    "tb,100000,1,10|",
  ].map((text) => {
    return Buffer.from(text);
  }),
  // An unknown algorithm, alone or beside a known one.
  bytesOf("zz,1|", IN_AN_HOUR_US, 5),
  bytesOf("zz,1;tb,100000,1,10|", IN_AN_HOUR_US, 5, IN_AN_HOUR_US, 5),
  bytesOf("tb,100000,1,10;zz,1|", IN_AN_HOUR_US, 5, IN_AN_HOUR_US, 5),
  bytesOf("tb2,100000,1|", IN_AN_HOUR_US, 5),
  // A bucket with too few numbers, or with an unknown suffix or prefix.
  bytesOf("tb,100000,1|", IN_AN_HOUR_US, 5),
  bytesOf("tb,100000|", IN_AN_HOUR_US, 5),
  bytesOf("tb,100000,1,10#|", IN_AN_HOUR_US, 5),
  bytesOf("2:tb,100000,1,10|", IN_AN_HOUR_US, 5),
  // Windows and permits with a letter, a comma or a number too many or too few.
  bytesOf("fwx,3600000000|", NOW_US, 5),
  bytesOf("fw3600000000|", NOW_US, 5),
  bytesOf("fw,3600000000,|", NOW_US, 5),
  bytesOf("cwx|", NOW_US, 5, IN_AN_HOUR_US),
  bytesOf("cc,5|", 5, IN_AN_HOUR_US, IN_AN_HOUR_US, IN_AN_HOUR_US),
  bytesOf("ccx|", 5, IN_AN_HOUR_US, IN_AN_HOUR_US, IN_AN_HOUR_US),
  // Numbers that Lua parses, but no rule contains.
  ...["0", "-5", "0x10", "1e5", "nan", "inf", " 7", "", "9".repeat(40), "3600000000.5"].map(
    (window) => {
      return bytesOf(`fw,${window}|`, NOW_US, 5);
    },
  ),
  ...["0,0", "0,1", "1,0", "9".repeat(40), `1,${"9".repeat(40)}`, `${"9".repeat(40)},7`].map(
    (rule) => {
      return bytesOf(`tb,${rule},10|`, IN_AN_HOUR_US, 5);
    },
  ),
  // Known rules with numbers that no version writes.
  ...[Number.NaN, Number.POSITIVE_INFINITY, 1e300, -5].flatMap((wrong) => [
    bytesOf("tb,100000,1,10|", wrong, 5),
    bytesOf("tb,1000000,3,10|", IN_AN_HOUR_US, wrong),
    bytesOf("fw,3600000000|", NOW_US, wrong),
    bytesOf("sw,3600000000|", NOW_US, 5, wrong),
    bytesOf("sl,3600000000|", wrong, NOW_US, NOW_US),
    bytesOf("fw,3600000000;tb,100000,1,10|", NOW_US, 5, wrong, 5),
    bytesOf("tb,7,3,10|", wrong, wrong),
  ]),
  // Too many numbers, and too many rules.
  bytesOf("tb,100000,1,10|", ...MANY),
  bytesOf(`${"fw,1;".repeat(10_000)}|`, ...MANY),
];

/** @param written a real ledger, to be cut short. */
export function malformedLedgers(written: Buffer): Buffer[] {
  // After the holds come eight bytes that identify the rules, and then the refunds.
  const id = Buffer.from("rules id");
  const wrongRefunds = [
    [],
    [Number.NaN, 0],
    [5, 1e9],
    [5, Number.NaN],
    [5, 2, IN_AN_HOUR_US, 5],
    MANY,
  ];
  return [
    ...FOREIGN,
    // Wrong numbers in the head.
    doubles(Number.NaN, 0, 0),
    doubles(IN_AN_HOUR_US, Number.NaN, 0),
    ledger(Number.NaN, hold(NOW_US, 5)),
    ledger(2, hold(NOW_US, 5)),
    ledger(0.5, hold(NOW_US, 5)),
    // A hold with a wrong time, number of units or end.
    ledger(1, hold(1, 5)),
    ledger(1, hold(IN_AN_HOUR_US, 5)),
    ledger(1, hold(Number.NaN, 5)),
    ledger(1, hold(NOW_US, Number.NaN)),
    ledger(1, hold(NOW_US, -5)),
    ledger(1, hold(NOW_US, 1e300)),
    ledger(1, hold(NOW_US, 5, Number.NaN)),
    // Refunds that no version writes.
    ...wrongRefunds.map((numbers) => ledger(0, id, doubles(...numbers))),
    ...[1, 2, 10].map((cut) => written.subarray(0, written.length - cut)),
  ];
}

/** @param written a real record: a letter for its kind, and then doubles. */
export function malformedRecords(written: Buffer): Buffer[] {
  const withNaNAt = (index: number) => {
    const offset = 1 + 8 * index;
    return Buffer.from(written).fill(doubles(Number.NaN), offset, offset + 8);
  };
  const ofUnknownKind = Buffer.concat([Buffer.from("Q"), written.subarray(1)]);
  return [
    ...FOREIGN,
    // Too short.
    bytesOf("A"),
    bytesOf("A", IN_AN_HOUR_US, 1, NOW_US, 8),
    ...[0, 1, 2, 3].map(withNaNAt),
    ...[1, 7, 20, 60].map((cut) => written.subarray(0, written.length - cut)),
    ofUnknownKind,
    // Too long.
    bytesOf("A", IN_AN_HOUR_US, 1, NOW_US, ...MANY),
  ];
}
