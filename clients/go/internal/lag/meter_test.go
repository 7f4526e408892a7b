package lag

import (
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
)

func TestAShortMeasurementDoesNotStopALongerOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var meter Meter
		isRunning := func() bool {
			meter.mu.Lock()
			defer meter.mu.Unlock()
			return !meter.nextBeat.IsZero()
		}

		meter.Start(time.Second)
		meter.Start(100 * time.Millisecond)

		time.Sleep(500 * time.Millisecond)
		assert.True(t, "heartbeat runs during the longer measurement", isRunning())
		time.Sleep(time.Second)
		assert.False(t, "heartbeat runs after it", isRunning())
	})
}
