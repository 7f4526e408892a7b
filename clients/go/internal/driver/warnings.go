package main

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
)

// The cases do not count the warning of an overload, because it depends on the speed of the machine. Only its text
// distinguishes it.
const overloadWarning = "too busy"

// A warningCounter is a [slog.Handler] that counts the warnings of a client, and discards its log.
type warningCounter struct{ count atomic.Int64 }

func (c *warningCounter) Enabled(_ context.Context, level slog.Level) bool {
	return level == slog.LevelWarn
}

func (c *warningCounter) Handle(_ context.Context, record slog.Record) error {
	if !strings.Contains(record.Message, overloadWarning) {
		c.count.Add(1)
	}
	return nil
}

func (c *warningCounter) WithAttrs([]slog.Attr) slog.Handler { return c }

func (c *warningCounter) WithGroup(string) slog.Handler { return c }
