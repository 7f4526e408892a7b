package tidegate

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A job waits only behind jobs under the same limits, so a key has a queue for each plan and combination of units.
type queueName struct{ policy, key, terms string }

func nameOf(request Request) queueName {
	var units []string
	byUnit, _ := request.Cost.(ByUnit)
	for unit, amount := range byUnit {
		if amount > 0 {
			units = append(units, unit)
		}
	}
	slices.Sort(units)
	return queueName{request.Policy, request.Key, fmt.Sprint(request.Plan, request.Limits, units)}
}

type queue struct {
	name   queueName
	jobs   []*job    // in the order of their arrival
	denial *Decision // the reason why the first job waits; nil while it calls the service
	window sendWindow

	forecast     *forecast // follows from denial, and is valid only with it
	nextForecast time.Time
	unitMs       float64 // the pace of the last denial
	pacedUntil   time.Time
	nextCall     time.Time     // a call that is sent then reaches the store with the next slot
	trip         time.Duration // of the last call
}

// queues has the jobs that wait. Each is in the queue of one of its keys: the last that denied it.
type queues struct {
	arrivals atomic.Int64
	mutex    sync.Mutex
	byName   map[queueName]*queue
	byKey    map[[2]string][]*queue // the same queues, by policy and key
}

// lineUp moves a job to the queue that holds it up, if there is one. It returns the time until the job may call the
// service, which is Never if it must wait to be woken, and a denial if it must give up.
func (q *queues) lineUp(j *job) (wait time.Duration, denial *Decision) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	if j.late != nil {
		return Never, j.late
	}

	own := j.queue
	for _, request := range j.requests {
		ahead := q.byName[nameOf(request)]
		if ahead == nil || ahead.jobs[0].arrival >= j.arrival {
			continue
		}
		if wait = ahead.timeUntilSend(j); wait > 0 {
			q.move(j, ahead.name)
			if j.late == nil && j.left() == 0 {
				return wait, ahead.denial
			}
			return wait, j.late
		}
		own = cmp.Or(own, ahead)
	}

	if own != nil {
		q.move(j, own.name)
	} else {
		q.move(j, nameOf(j.requests[0]))
	}
	j.queue.denial = nil
	return 0, nil
}

// waitFor moves a job to the queue of the request that holds it up, and wakes later jobs that cannot wait.
func (q *queues) waitFor(j *job, request Request, denial Decision, step step, asked time.Time) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	q.move(j, nameOf(request))
	queue, due := j.queue, asked.Add(denial.RetryAfter)
	queue.denial, queue.forecast = &denial, nil
	if step.units == 1 {
		queue.unitMs, queue.pacedUntil = step.ms, asked.Add(paceValidity)
	}
	if denial.OnlyHeld || due.Before(queue.nextForecast) {
		return
	}
	queue.forecast = &forecast{due, j.costInQueue(), step, map[string]float64{j.keys: j.costInQueue()}}
	queue.nextForecast = asked.Add(forecastPause * time.Duration(len(queue.jobs)))
	for _, later := range queue.jobs[queue.position(j)+1:] {
		queue.wakeIfLate(later, false)
	}
}

// shareDenial passes a denial that ends a wait on to the equal requests right behind. They would get it one by one.
func (q *queues) shareDenial(j *job, denial Decision) {
	if denial.OnlyHeld || len(j.requests) > 1 {
		return
	}
	q.mutex.Lock()
	defer q.mutex.Unlock()
	denial.Crossed = nil
	for _, later := range j.queue.jobs[j.queue.position(j)+1:] {
		if later.left() >= denial.RetryAfter || !reflect.DeepEqual(later.requests, j.requests) {
			return
		}
		later.late = &denial
		later.wakeUp()
	}
}

// timeNextCall returns the time until the next call of a queue. A wait counts from the sending of a call.
func (q *queues) timeNextCall(j *job, answer Decision, asked time.Time) time.Duration {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	queue, wait, trip := j.queue, answer.RetryAfter, time.Since(asked)
	if answer.Allowed && time.Now().Before(queue.pacedUntil) {
		wait = duration(j.costInQueue() * queue.unitMs)
	}
	// If this call was slow by chance, its round trip would make the next one early.
	wait -= min(trip, cmp.Or(queue.trip, trip))
	queue.nextCall, queue.trip = time.Now().Add(wait), trip
	return wait
}

// hold returns the time until the timed call, if the answer to an earlier one would come too late for it.
func (q *queues) hold(j *job) time.Duration {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	isFirst, early := j.queue.jobs[0] == j, time.Until(j.queue.nextCall)
	if isFirst && j.queue.trip > distantTrip && early < j.queue.trip {
		return early
	}
	return 0
}

func (q *queues) leave(j *job) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	q.remove(j)
}

// wake lets the first job of each key call again.
func (q *queues) wake(requests []Request) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	for _, request := range requests {
		for _, waiting := range q.byKey[[2]string{request.Policy, request.Key}] {
			waiting.jobs[0].wakeUp()
		}
	}
}

// move needs the mutex, as do the functions below.
func (q *queues) move(j *job, name queueName) {
	if j.queue != nil && j.queue.name == name {
		return
	}
	q.remove(j)
	if key := [2]string{name.policy, name.key}; q.byName[name] == nil {
		q.byName[name] = &queue{name: name}
		q.byKey[key] = append(q.byKey[key], q.byName[name])
	}
	j.queue = q.byName[name]
	j.queue.jobs = slices.Insert(j.queue.jobs, j.queue.position(j), j)
	if j.queue.jobs[len(j.queue.jobs)-1] == j {
		// A reset, a refund or a raised limit may have come since the forecast.
		j.queue.wakeIfLate(j, time.Now().After(j.queue.nextForecast) && j.left() > j.queue.trip)
	}
}

func (q *queues) remove(j *job) {
	if j.queue == nil {
		return
	}
	if j.late == nil {
		j.queue.forecast = nil // it has counted the units of this job
	}
	at := j.queue.position(j)
	if j.queue.jobs = slices.Delete(j.queue.jobs, at, at+1); len(j.queue.jobs) == 0 {
		delete(q.byName, j.queue.name)
		key := [2]string{j.queue.name.policy, j.queue.name.key}
		q.byKey[key] = slices.DeleteFunc(q.byKey[key], func(other *queue) bool { return other == j.queue })
		if len(q.byKey[key]) == 0 {
			delete(q.byKey, key)
		}
	} else if next := j.queue.nextToAsk(); next != nil && next.arrival > j.arrival {
		next.wakeUp()
	}
	j.queue = nil
}

// nextToAsk returns the first job that has no call in flight, or nil.
func (q *queue) nextToAsk() *job {
	for _, j := range q.jobs {
		if !j.isAsking {
			return j
		}
	}
	return nil
}

// timeUntilSend returns the time until a job may call beside the earlier ones. It never passes one that has to wait.
func (q *queue) timeUntilSend(j *job) time.Duration {
	if next := q.nextToAsk(); q.denial != nil || next != nil && next.arrival < j.arrival {
		return Never
	}
	return q.window.timeUntilSend(j.requests[j.indexIn(q)].Cost)
}

func (q *queue) position(j *job) int {
	at, _ := slices.BinarySearchFunc(q.jobs, j, func(a, b *job) int { return cmp.Compare(a.arrival, b.arrival) })
	return at
}

func (j *job) wakeUp() {
	select {
	case j.wake <- struct{}{}:
	default:
	}
}
