package tidegate

import (
	"log/slog"
	"sync"
	"time"
)

const warningInterval = time.Minute

// A logger keeps warnings that every request may cause from flooding the log.
type logger struct {
	*slog.Logger
	warnedAt sync.Map // from a message to the time.Time at which it was last logged
}

// warnThrottled logs a message once a minute at most.
func (l *logger) warnThrottled(message string) {
	last, wasLogged := l.warnedAt.LoadOrStore(message, time.Now())
	if wasLogged {
		isDue := time.Since(last.(time.Time)) > warningInterval
		if !isDue || !l.warnedAt.CompareAndSwap(message, last, time.Now()) {
			return
		}
	}
	l.Warn(message)
}

// warnOnce logs a message once in the life of the client.
func (l *logger) warnOnce(message string) {
	if _, wasLogged := l.warnedAt.LoadOrStore(message, time.Now()); !wasLogged {
		l.Warn(message)
	}
}
