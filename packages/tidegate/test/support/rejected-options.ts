// Tests of invalid options, as a table.

import assert from "node:assert/strict";
import { TidegateError } from "tidegate";
import { test } from "vitest";

/** A call with an invalid option, and its error message. */
export type Rejected = [name: string, make: () => unknown, message: string];

/** Lets a value of the wrong type pass the compiler. */
export const untyped = (value: unknown) => value as never;

/** Defines a test for each row. */
export function testRejected(table: readonly Rejected[]): void {
  for (const [name, make, message] of table) {
    test(`rejects: ${name}`, () => {
      assert.throws(make, (error) => {
        assert.ok(error instanceof TidegateError);
        assert.equal(error.message, message);
        assert.equal(error.code, "INVALID_OPTION");
        assert.equal(error.transient, false);
        assert.ok(error.field);
        return true;
      });
    });
  }
}
