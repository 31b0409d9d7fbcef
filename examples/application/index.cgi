#!/bin/sh
# Counts each request in the database.
count=$(printf 'INCR visits\r\nQUIT\r\n' | nc db 6379 | sed -n 's/^:\([0-9]*\).*/\1/p')
[ -n "$count" ] || printf 'Status: 503 The database is starting\r\n'
printf 'Content-Type: text/plain\r\n\r\nVisits: %s\n' "${count:-unknown}"
