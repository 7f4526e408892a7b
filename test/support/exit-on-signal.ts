// The helpers stop their servers when the process exits, but a signal would end it without the event "exit". Vitest
// ends its workers by a signal, and later replaces `process.exit`, so Node loads this file first.

const { exit } = process;

for (const event of ["SIGTERM", "SIGINT", "SIGHUP", "disconnect"]) process.on(event, () => exit());
