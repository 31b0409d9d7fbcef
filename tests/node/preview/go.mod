// The application and a client for the test of previews.
module allotment.invalid/tests/node/preview

go 1.27.0
