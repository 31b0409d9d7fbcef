version: golden
migrate: false
