// Package assert has the comparisons of the tests. A failure does not end the test, so any goroutine may call them.
package assert

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// Equal fails the test unless the values are equal. name describes the value.
func Equal[T comparable](t *testing.T, name string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %v, want %v", name, got, want)
	}
}

// EqualSlices is like Equal, for slices.
func EqualSlices[T comparable](t *testing.T, name string, got, want []T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s = %v, want %v", name, got, want)
	}
}

// True fails the test unless a condition holds. statement describes the condition.
func True(t *testing.T, statement string, condition bool) {
	t.Helper()
	Equal(t, statement, condition, true)
}

// False fails the test if a condition holds. statement describes the condition.
func False(t *testing.T, statement string, condition bool) {
	t.Helper()
	Equal(t, statement, condition, false)
}

// Contains fails the test unless got contains part.
func Contains(t *testing.T, name, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Errorf("%s = %q, want it to contain %q", name, got, part)
	}
}

// NoError fails the test if there is an error.
func NoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Errorf("unexpected error: %v", err)
	}
}

// ErrorIs fails the test unless err is or wraps want.
func ErrorIs(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("error = %v, want %v", err, want)
	}
}
