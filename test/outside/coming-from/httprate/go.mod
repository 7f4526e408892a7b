module rows

go 1.27.0

replace tidegate => ../../../../clients/go

require (
	github.com/go-chi/httprate v0.16.1
	tidegate v0.0.0-00010101000000-000000000000
)

require (
	github.com/felixge/httpsnoop v1.1.0 // indirect
	github.com/zeebo/xxh3 v1.2.1 // indirect
	golang.org/x/sys v0.51.0 // indirect
)
