# The changes to the last release's interface that are allowed, each with its reason.
#
# A change is written exactly as the test reports it, so that a further change to the same field fails again. A path of *
# matches every field, and VERSION stands for the version of this build. An exception that is no longer needed fails the test.

- reason: The default is still the node image of the operator's own version.
  changes:
  - 'warren-operator.--image: default localhost/muc-node:0.5.0 -> localhost/muc-node:VERSION'
