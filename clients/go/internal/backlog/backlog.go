// Package backlog keeps the units that a client still owes the service: signed sums, by key and by the time at which
// they were served. clients/README.md has the rules, which all clients follow.
package backlog

import (
	"container/list"
	"crypto/rand"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MaxBytes bounds the memory of a backlog.
	MaxBytes  = 32 << 20
	sumBytes  = 400 // without the text of its request
	unitBytes = 100

	maxReportSums  = 256
	maxReportBytes = 400_000
)

// Units are added up within slots of time, which are aligned with the clock so that none spans two periods of a quota.
// A full backlog changes to the next longer slot.
var slots = [...]time.Duration{time.Second, time.Minute, 15 * time.Minute, 24 * time.Hour}

// A Sum is units of one key.
type Sum struct {
	Request  string // JSON of the fields that choose its key and its limits, and of "reset"
	ID       string // under which the service may know the same call; optional
	Amounts  Amounts
	ServedAt time.Time
}

// size returns the memory of a sum in bytes, which also bounds its JSON.
func (s Sum) size() int {
	return sumBytes + len(s.Request) + 6*len(s.ID) + unitBytes*len(s.Amounts.CostByUnit)
}

// A Report is sums that no longer change, so that they can be sent again under the same ID.
type Report struct {
	ID   string
	Sums []Sum
	// DoubtfulSince is when it was first sent without an answer, so that the service may have counted it.
	DoubtfulSince atomic.Pointer[time.Time]
}

// A name is equal for sums that are added up. Refunds stay apart, because they need a permission of their own.
type name struct {
	request, id string
	slot        int64
	isRefund    bool
}

// A Backlog is safe for concurrent use. Its zero value is empty.
type Backlog struct {
	mu        sync.Mutex
	order     list.List // of *Sum, the oldest first
	byName    map[name]*list.Element
	size      int
	slotIndex int
	report    *Report
}

// IsEmpty reports whether nothing is owed.
func (b *Backlog) IsEmpty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.report == nil && b.order.Len() == 0
}

// Add reports false if there was no room for the units.
func (b *Backlog) Add(sum Sum) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	for !sum.Amounts.IsZero() && !b.insert(sum, MaxBytes) {
		if b.slotIndex == len(slots)-1 {
			return false
		}
		b.lengthenSlots()
	}
	return true
}

// NextReport returns the oldest sums, or nil if there are none. The result is the same until it is removed.
func (b *Backlog) NextReport() *Report {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.report != nil || b.order.Len() == 0 {
		return b.report
	}

	b.report = &Report{ID: rand.Text()}
	for size := 0; b.order.Len() > 0 && len(b.report.Sums) < maxReportSums; {
		oldest := *b.order.Front().Value.(*Sum)
		if size += oldest.size(); size > maxReportBytes && len(b.report.Sums) > 0 {
			break
		}
		b.report.Sums = append(b.report.Sums, oldest)
		b.order.Remove(b.order.Front())
		delete(b.byName, b.nameOf(oldest))
		b.size -= oldest.size()
	}
	if b.order.Len() == 0 {
		b.byName, b.size, b.slotIndex = nil, 0, 0
	}
	return b.report
}

// Remove drops a report that the service has answered.
func (b *Backlog) Remove(report *Report) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.report == report {
		b.report = nil
	}
}

// Clear drops everything.
func (b *Backlog) Clear() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.order.Init()
	b.byName, b.size, b.slotIndex, b.report = nil, 0, 0, nil
}

func (b *Backlog) nameOf(sum Sum) name {
	n := name{request: sum.Request, id: sum.ID, isRefund: sum.Amounts.IsRefund()}
	if sum.ID == "" {
		n.slot = sum.ServedAt.UnixMilli() / slots[b.slotIndex].Milliseconds()
	}
	return n
}

func (b *Backlog) insert(sum Sum, maxSize int) bool {
	n := b.nameOf(sum)
	element, isKnown := b.byName[n]
	switch {
	case !isKnown && b.size+sum.size() > maxSize:
		return false
	case !isKnown:
		if b.byName == nil {
			b.byName = map[name]*list.Element{}
		}
		b.byName[n] = b.order.PushBack(&sum)
		b.size += sum.size()
	case sum.ID == "": // a repeated call with an ID counts once
		earlier := element.Value.(*Sum)
		earlier.Amounts = earlier.Amounts.Plus(sum.Amounts)
		// The service refunds no more than it has, so a refund moves behind the units that it may concern.
		if n.isRefund {
			b.order.MoveToBack(element)
		}
	}
	return true
}

func (b *Backlog) lengthenSlots() {
	var sums []Sum
	for element := b.order.Front(); element != nil; element = element.Next() {
		sums = append(sums, *element.Value.(*Sum))
	}

	b.order.Init()
	b.byName, b.size = nil, 0
	b.slotIndex++
	for _, sum := range sums {
		b.insert(sum, math.MaxInt)
	}
}
