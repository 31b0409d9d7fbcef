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
    unbounded: {type: array, items: {type: string}}
    records:
      type: array
      items:
        type: object
        required: [a, b, c]
        properties: {a: {type: boolean}, b: {x-kubernetes-preserve-unknown-fields: true}, c: {type: integer, default: 1}}
    nested:
      type: array
      maxItems: 2
      items:
        type: object
        properties:
          name: {type: string, maxLength: 4}
          namespace: {type: string, maxLength: 6}
          mode: {type: string, enum: [short, much-longer]}
          count: {type: integer}
          size: {x-kubernetes-int-or-string: true, maxLength: 3}
          tags: {type: array, maxItems: 3, items: {type: string, maxLength: 8}}
          by: {type: object, maxProperties: 4, additionalProperties: {type: string, maxLength: 11}}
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
# For the comparison with kube-apiserver: the merge patch that transition rules see, and the variables of policies.
update: {i: 8, b: false, s: hallo, absent: here, pattern: null, port: 80, ints: [1, 2, 3], set: [2, 1], labels: {a: w}}
variables:
  - {name: spec, expression: object.spec}
  - {name: count, expression: size(variables.spec.ints)}
  - {name: names, expression: "object.spec.words.map(word, string(word))"}
