# The schema and value of `self` in expressions.txt.
schema:
  type: object
  properties:
    i: {type: integer}
    d: {type: number}
    b: {type: boolean}
    s: {type: string, maxLength: 20}
    pattern: {type: string, maxLength: 20}
    absent: {type: string, maxLength: 20}
    empty: {type: string, maxLength: 20, nullable: true}
    port: {x-kubernetes-int-or-string: true}
    time: {type: string, format: date-time}
    day: {type: string, format: date}
    wait: {type: string, format: duration}
    data: {type: string, format: byte, maxLength: 20}
    ints: {type: array, maxItems: 9, items: {type: integer}}
    none: {type: array, maxItems: 9, items: {type: number}}
    words: {type: array, maxItems: 9, items: {type: string, maxLength: 9}}
    set: {type: array, maxItems: 9, x-kubernetes-list-type: set, items: {type: integer}}
    labels: {type: object, maxProperties: 9, additionalProperties: {type: string, maxLength: 9}}
    groups:
      type: array
      maxItems: 9
      items:
        type: array
        maxItems: 9
        x-kubernetes-list-type: map
        x-kubernetes-list-map-keys: [k]
        items: {type: object, required: [k], properties: {k: {type: string, maxLength: 9}, v: {type: integer}}}
    open:
      type: array
      maxItems: 9
      items: {type: object, x-kubernetes-preserve-unknown-fields: true}
    untyped: {x-kubernetes-preserve-unknown-fields: true}
    embedded: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
    namespace: {type: integer}
    a-b.c/d: {type: integer}
    a__b: {type: integer}
value:
  i: 7
  d: 2
  b: true
  s: héllo
  pattern: "^h.l+"
  empty: null
  port: 80%
  time: "2024-02-29T23:30:00.5+01:00"
  day: "2024-03-01"
  wait: 2 days
  data: aGk=
  ints: [3, 1, 2]
  none: []
  words: [a, b]
  set: [1, 2]
  labels: {a: x, b__c: z}
  groups: [[{k: a, v: 1}, {k: b, v: 2}], [{k: b, v: 2}, {k: a, v: 1}], [{k: a, v: 9}]]
  open: [{x: 1}, {x: 1}, {x: 2}]
  untyped: 1
  embedded: {apiVersion: v1, kind: Pod, metadata: {name: p}}
  namespace: 1
  a-b.c/d: 2
  a__b: 3
