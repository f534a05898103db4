"""Runs a fence agent whose connections accept only one public key: PIN AGENT."""

import runpy
import sys

import pycurl

PIN = sys.argv[1]


class PinnedCurl(pycurl.Curl):
    def __init__(self):
        super().__init__()
        self.setopt(pycurl.PINNEDPUBLICKEY, PIN)


pycurl.Curl = PinnedCurl
sys.argv = sys.argv[2:]
runpy.run_path(sys.argv[0], run_name="__main__")
