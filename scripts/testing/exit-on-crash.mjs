// If a file throws before its first test, node:test throws again from its listener of "uncaughtException". Node then
// skips the listeners of "exit", which stop the file's servers. A server that shares the file's output would keep the
// whole run from ending.

const { emit } = process;
process.emit = function (event, ...args) {
  if (event !== "uncaughtException") return emit.call(this, event, ...args);
  try {
    return emit.call(this, event, ...args);
  } catch (error) {
    console.error(error);
    process.exit(1);
  }
};
