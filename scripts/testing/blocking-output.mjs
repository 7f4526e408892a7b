// Makes the output of a test file synchronous. Otherwise, --test-force-exit cuts off the end of a long report.

process.stdout._handle?.setBlocking?.(true);
