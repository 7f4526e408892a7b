// Package cputime reads the processor time of this process.
package cputime

import (
	"log"
	"syscall"
)

// Microseconds returns the time in user mode and in the kernel, for all threads.
func Microseconds() int64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return (usage.Utime.Nano() + usage.Stime.Nano()) / 1000
}
