# The chart's defaults alone are rejected. All other values of these tests come on top of this file.
insecure: true
