package tidegate

// Jobs that call at once, with a service whose answers the test gives one by one. Jobs are numbered from 0. After
// openWindow, jobs 0 and 1 have started, and the calls of jobs 2 and 3 are in flight.
//
// Equal jobs pool their answers: an allowed one goes to the oldest job, whoever has made the call. An allowed answer
// that no job needs is settled.

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tidegate/internal/assert"
)

func TestTheWindowDoublesUpToTheCallsThatAClientHasInFlight(t *testing.T) {
	withJobs(t, 260, func(t *testing.T, s *jobScript) {
		var rounds []int
		for s.callsInFlight() > 0 {
			rounds = append(rounds, s.answerAll(allowedWithRoom))
		}
		assert.EqualSlices(t, "calls", rounds, []int{1, 1, 2, 4, 8, 16, 32, 64, 64, 64, 4})
	})
}

func TestTheWindowGrowsSlowlyAfterAnOvershoot(t *testing.T) {
	withJobs(t, 60, func(t *testing.T, s *jobScript) {
		s.openWindow()

		s.answerAll(longDenial) // the overshoot: two calls in flight are denied
		time.Sleep(time.Second)
		synctest.Wait()

		for range 5 {
			s.answerAll(allowedWithRoom)
		}

		// A window that still doubled would have reached 16.
		if calls := s.callsInFlight(); calls < 2 || calls > 5 {
			t.Errorf("calls = %d, want 2 to 5", calls)
		}
	})
}

func TestAJobTakesItsAnswerOnlyAfterOlderJobs(t *testing.T) {
	withJobs(t, 3, func(t *testing.T, s *jobScript) {
		s.schedule(Units(2)) // job 3, whose other cost keeps it from sharing outcomes with job 2
		s.openWindow()

		s.answer(secondCall, allowedWithRoom)
		assert.EqualSlices(t, "started", s.started, []int{0, 1})

		s.cancelJob(2)
		assert.EqualSlices(t, "started", s.started, []int{0, 1, 3})
	})
}

func TestJobsCallOneByOneWithoutRoom(t *testing.T) {
	tests := []struct{ name, result string }{
		{name: "no room is reported", result: `{"allowed":true}`},
		{name: "there is room for one job", result: `{"allowed":true,"room":[{"jobs":1,"gapUs":0}]}`},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			const jobs = 5
			withJobs(t, jobs, func(t *testing.T, s *jobScript) {
				for range jobs {
					assert.Equal(t, "calls in a round trip", s.answerAll(test.result), 1)
				}
			})
		})
	}
}

func TestSmallJobsDoNotPassOneThatTheRoomCannotHold(t *testing.T) {
	withJobs(t, 3, func(t *testing.T, s *jobScript) {
		s.schedule(Units(1_000)) // job 3, which exceeds the room of 256
		s.schedule(Units(1))     // job 4
		s.openWindow()
		assert.Equal(t, "calls", s.callsInFlight(), 1)
	})
}

func TestCallsKeepTheGapOfALeakyBucket(t *testing.T) {
	const paced = `{"allowed":true,"room":[{"jobs":10,"gapUs":2500}]}`
	withJobs(t, 5, func(t *testing.T, s *jobScript) {
		s.answerAll(paced)
		s.answerAll(paced)
		time.Sleep(2499 * time.Microsecond)
		synctest.Wait()
		assert.Equal(t, "calls before the gap", s.callsInFlight(), 1)

		time.Sleep(time.Microsecond)
		synctest.Wait()
		assert.Equal(t, "calls after the gap", s.callsInFlight(), 2)
	})
}

func TestTheOlderJobStartsIfOnlyTheCallOfTheYoungerIsAllowed(t *testing.T) {
	withJobs(t, 6, func(t *testing.T, s *jobScript) {
		s.openWindow()

		s.answer(oldestCall, longDenial)      // the call of job 2
		s.answer(oldestCall, allowedWithRoom) // the call of job 3

		assert.EqualSlices(t, "started", s.started, []int{0, 1, 2})
	})
}

func TestACancelledJobPassesOnTheAnswerThatItWasGiven(t *testing.T) {
	withJobs(t, 4, func(t *testing.T, s *jobScript) {
		s.openWindow()

		// The call of job 3 is allowed. That answer goes to job 2, which passes it back when it is cancelled.
		s.answer(secondCall, allowedWithRoom)
		s.cancelJob(2)
		assert.EqualSlices(t, "started", s.started, []int{0, 1, 3})

		// The call of job 2 is allowed too, but no job needs it.
		s.answer(oldestCall, allowedWithRoom)
		assert.Equal(t, "settled", s.settled, 1)
	})
}

func TestTheAnswerForACancelledJobIsSettled(t *testing.T) {
	withJobs(t, 4, func(t *testing.T, s *jobScript) {
		s.openWindow()

		s.answer(secondCall, allowedWithRoom) // the call of job 3, whose answer goes to job 2
		s.cancelJob(3)
		s.answer(oldestCall, allowedWithRoom) // the call of job 2, whose answer no job needs

		assert.EqualSlices(t, "started", s.started, []int{0, 1, 2})
		assert.Equal(t, "settled", s.settled, 1)
	})
}

func TestCloseSettlesAnswersThatWereHandedOverOrInFlight(t *testing.T) {
	withJobs(t, 6, func(t *testing.T, s *jobScript) {
		s.openWindow()

		s.answer(secondCall, allowedWithRoom) // goes to job 2, which still waits for its own call

		var closing sync.WaitGroup
		closing.Go(func() { s.client.Close(s.ctx) })
		synctest.Wait()
		answeredAfterClose := s.answerAll(allowedWithRoom)
		closing.Wait()

		assert.EqualSlices(t, "started", s.started, []int{0, 1})
		assert.Equal(t, "ended", s.ended, 6)
		assert.Equal(t, "settled", s.settled, 1+answeredAfterClose)
	})
}
