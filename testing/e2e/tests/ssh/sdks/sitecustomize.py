"""Lets Ray's own node providers import stand-ins in place of the libraries of their clouds."""

import importlib
import importlib.machinery
import sys
import types

STAND_INS = {
    "aliyunsdkcore": "alibaba_sdk",
    "aliyunsdkecs": "alibaba_sdk",
    "azure": "azure_sdk",
    "google_auth_httplib2": "google_sdk",
    "googleapiclient": "google_sdk",
    "httplib2": "google_sdk",
    "kubernetes": "vsphere_sdk",
}


class Finder:
    """Every module of a library has all names of its stand-in."""

    def find_spec(self, name, path, target=None):
        if name.split(".")[0] in STAND_INS:
            return importlib.machinery.ModuleSpec(name, self, is_package=True)
        return None

    def create_module(self, spec):
        return types.ModuleType(spec.name)

    def exec_module(self, module):
        stand_in = importlib.import_module(STAND_INS[module.__name__.split(".")[0]])
        module.__getattr__ = lambda name: getattr(stand_in, name)


sys.meta_path.insert(0, Finder())
