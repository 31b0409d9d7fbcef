# The CEL expressions on which the servers differ, by their use: [expression, kube-apiserver's verdict, Allotment's].
# This list only shrinks. `cargo xtask live cel` sends every entry, and fails unless both verdicts are as listed.
Rule:
  # These literals are not supported.
  - ["-0x8000000000000000 < 0", "= true", "invalid"]
  - ["[,] == []", "= true", "invalid"]
  - ["google.protobuf.Duration{seconds: 1} == duration('1s')", "= true", "invalid"]
  # kube-apiserver overflows when it negates the smallest integer.
  - ["quantity('1.5k').sub(-9223372036854775808).isInteger()", "= true", "= false"]
Policy:
  # kube-apiserver panics on an optional element of type dyn.
  - ["([1]==[?object.spec.ints[?5]])", "no response", "invalid"]
  - ["[?object.spec.ints[?5]].exists_one(x,x==[].max())", "no response", "invalid"]
  - ["[[?object.spec.ints[?5]].sortBy(x,-x)].all(it, {'': true}['value=%s'.format([it])])", "no response", "invalid"]
  - ["[[?object.spec.ints[?5]]].all(it, {'': true}['value=%s'.format([it])])", "no response", "invalid"]
  - ["size([?object.spec.labels[?'a']]) == 1", "no response", "invalid"]
