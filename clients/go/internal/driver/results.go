package main

// This file converts the results of the client into the JSON that the cases expect. It uses reflection, so that a new
// field of the client needs no change here.

import (
	"reflect"
	"strings"
	"time"

	"tidegate"
)

// An object is a JSON object in a result.
type object map[string]any

func errorResult(err error) object { return object{"error": err.Error()} }

// decisionResult turns the two results of a call into those of a step.
func decisionResult(decision tidegate.Decision, err error) (any, error) {
	return toWireValue(decision), err
}

// toWireValue gives a result of the client the names and units of the service. For example, the field RetryAfter
// becomes "retryAfterMs", in whole milliseconds, and null for Never. All fields of a struct must be exported.
func toWireValue(value any) any {
	switch value := value.(type) {
	case time.Duration:
		if value == tidegate.Never {
			return nil
		}
		return value.Milliseconds()
	case time.Time, *tidegate.Problem:
		return value // these have their own encoding
	}

	v := reflect.ValueOf(value)
	if (v.Kind() == reflect.Pointer || v.Kind() == reflect.Slice) && v.IsNil() {
		return nil
	}

	switch v.Kind() {
	case reflect.Pointer:
		return toWireValue(v.Elem().Interface())
	case reflect.Slice:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = toWireValue(v.Index(i).Interface())
		}
		return items
	case reflect.Struct:
		fields := object{}
		for i := range v.NumField() {
			fields[jsonName(v.Type().Field(i))] = toWireValue(v.Field(i).Interface())
		}
		return fields
	default:
		return value
	}
}

// jsonName returns the name of a field in camel case, with the unit if it is a duration.
func jsonName(field reflect.StructField) string {
	name := strings.ToLower(field.Name[:1]) + field.Name[1:]
	if field.Type == reflect.TypeFor[time.Duration]() {
		return name + "Ms"
	}
	return name
}
