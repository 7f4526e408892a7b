package circuit

import (
	"testing"
	"time"

	"tidegate/internal/assert"
)

func TestCallsFromAPastOutageDoNotOpenTheCircuitAgain(t *testing.T) {
	breaker := New(time.Second, func() {})
	defer breaker.Stop()
	duringOutage := time.Now().Add(-time.Second)
	breaker.RecordFailure(duringOutage)
	breaker.RecordSuccess()

	for range MaxFailures {
		breaker.RecordFailure(duringOutage)
	}
	assert.False(t, "open after old calls have failed", breaker.IsOpen())

	for range MaxFailures {
		breaker.RecordFailure(time.Now())
	}
	assert.True(t, "open after new calls have failed", breaker.IsOpen())
}
