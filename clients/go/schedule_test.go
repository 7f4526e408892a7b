package tidegate

// The pauses of a waiting job, on the fake clock of synctest.

import (
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
)

func TestAJobBehindAnOlderOneRestsButNotBeyondMaxWait(t *testing.T) {
	// restMs asks the job to leave the key to an older job of another process.
	const denial = `{"allowed":false,"onlyHeld":true,"retryAfterMs":50,"restMs":700}`
	const maxWait = time.Second

	synctest.Test(t, func(t *testing.T) {
		client := newTestClient(t, defaultTimeout, "http://a")
		start := time.Now()
		var callTimes []time.Duration
		serveOverPipes(client, func([]byte) string {
			callTimes = append(callTimes, time.Since(start))
			return denial
		})

		_, err := client.Schedule(t.Context(), maxWait, Request{Policy: "jobs", Key: "ada"})

		assert.NoError(t, err)
		assert.EqualSlices(t, "times of the calls", callTimes, []time.Duration{0, 700 * time.Millisecond, maxWait})
	})
}
