package circuit

import (
	"testing"
	"time"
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
	if breaker.IsOpen() {
		t.Fatal("old calls have opened the circuit")
	}

	for range MaxFailures {
		breaker.RecordFailure(time.Now())
	}
	if !breaker.IsOpen() {
		t.Fatal("new failures have not opened the circuit")
	}
}
