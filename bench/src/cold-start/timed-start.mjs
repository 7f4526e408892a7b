// `node timed-start.mjs FILE [KEY]`: imports an application and checks the key. Prints the processor time and the
// outcome as JSON. This is JavaScript, because Node would compile its type stripper in the background of the start.

const [file, key] = process.argv.slice(2);

const before = process.cpuUsage();
const { check } = await import(file);
const outcome = key === undefined ? undefined : await check(key);
const { user, system } = process.cpuUsage(before);

process.stdout.write(JSON.stringify({ cpuMs: (user + system) / 1_000, outcome }), () => {
  process.exit();
});
