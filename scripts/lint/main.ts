// `node scripts/lint/main.ts LANGUAGE…`: checks the repository's files in these languages, and prints the problems.

import { allFiles } from "../../test/tidy/repository-files.ts";
import { checkGo } from "./go.ts";
import { checkJavaScript } from "./javascript.ts";
import { checkPython } from "./python.ts";
import { checkShell } from "./shell.ts";

const CHECKS = new Map([
  ["javascript", checkJavaScript],
  ["python", checkPython],
  ["go", checkGo],
  ["shell", checkShell],
]);

const files = allFiles();
for (const language of process.argv.slice(2)) {
  const check = CHECKS.get(language);
  if (check === undefined) throw new Error(`${language} is none of ${[...CHECKS.keys()]}`);

  for (const problem of check(files)) {
    console.error(problem);
    process.exitCode = 1;
  }
}
