// The settings of a run that nested-run.ts starts: those of all tests, for the files that it names.

import config from "../../vitest.config.mjs";

const { files, imports } = JSON.parse(process.env.TIDEGATE_TEST_NESTED_RUN);
const { projects, execArgv, ...shared } = config.test;

export default {
  test: {
    ...shared,
    include: files,
    execArgv: [...execArgv, ...imports.map((url) => `--import=${url}`)],
    // The outer run has other files running meanwhile.
    maxWorkers: 2,
  },
};
