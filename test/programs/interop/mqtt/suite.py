#!/usr/bin/env python3
"""Runs Eclipse Paho's interoperability suite against an MQTT server, as TAP.

    suite.py FOLDER PORT [CASE …]

FOLDER is a clone of https://github.com/eclipse-paho/paho.mqtt.testing. Each case runs in a process of
its own: the suite keeps its clients in global variables, and a failed case would spoil the next one.
RESTART_GATEWAY in the environment is a command that runs after half of the cases.
"""
import importlib
import os
import subprocess
import sys
import time
import unittest

MODULES = ("client_test", "client_test5")
CASE_SECONDS = 60


def load(folder, name, port):
    sys.path.insert(0, os.path.join(folder, "interoperability"))
    sys.argv = [name]
    module = importlib.import_module(name)
    # The suite sets these when it is the main program.
    module.host = "127.0.0.1"
    module.port = port
    module.topic_prefix = "client_test5/"
    module.topics = ("TopicA", "TopicA/B", "Topic/C", "TopicA/C", "/TopicA")
    module.wildtopics = ("TopicA/+", "+/C", "#", "/#", "/+", "+/+", "TopicA/#")
    module.nosubscribe_topics = ("test/nosubscribe",)
    return module


def cases(module):
    names = unittest.TestLoader().getTestCaseNames(module.Test)
    # Its name hides it from the loader.
    return names + [name for name in ("will_message_test",) if hasattr(module.Test, name)]


def await_subacks(client_class):
    """Makes `subscribe` return only after its SUBACK. CASE_SECONDS limits the wait."""
    subscribe = client_class.subscribe

    def subscribe_and_wait(client, *arguments):
        packet_id = subscribe(client, *arguments)
        while not any(acked == packet_id for acked, _ in client.callback.subscribeds):
            time.sleep(0.01)
        return packet_id

    client_class.subscribe = subscribe_and_wait


def run_one(folder, port, name):
    module_name, case = name.split(".")
    module = load(folder, module_name, port)
    # In commit 9d7bb80, this case publishes on one connection without waiting for the SUBACK on
    # the other. MQTT does not order them, so the message can rightly find no subscriber.
    if case == "test_subscribe_options":
        await_subacks(module.mqtt_client.Client)
    # As a suite, since its class sets up the clients.
    result = unittest.TextTestRunner().run(unittest.TestSuite([module.Test(case)]))
    # Threads of the suite's clients may still wait for packets.
    os._exit(0 if result.wasSuccessful() else 1)


def run_all(folder, port, wanted):
    failed = 0
    names = [f"{each}.{case}" for each in MODULES for case in cases(load(folder, each, port))]
    names = [name for name in names if not wanted or any(part in name for part in wanted)]
    print(f"1..{len(names)}")
    for number, name in enumerate(names, 1):
        if number == len(names) // 2 + 1 and "RESTART_GATEWAY" in os.environ:
            print("# the gateway restarts", flush=True)
            subprocess.run(os.environ["RESTART_GATEWAY"], shell=True, check=True)
        command = [sys.executable, __file__, folder, str(port), "--one", name]
        try:
            done = subprocess.run(command, capture_output=True, text=True, timeout=CASE_SECONDS)
            passed, output = done.returncode == 0, done.stdout + done.stderr
        except subprocess.TimeoutExpired:
            passed, output = False, f"no end within {CASE_SECONDS} s"
        print(f"{'ok' if passed else 'not ok'} {number} - {name}", flush=True)
        if not passed:
            failed += 1
            print("\n".join(f"# {line}" for line in output.splitlines()[-25:]), flush=True)
    return 1 if failed else 0


if __name__ == "__main__":
    folder, port, rest = os.path.abspath(sys.argv[1]), int(sys.argv[2]), sys.argv[3:]
    if rest[:1] == ["--one"]:
        run_one(folder, port, rest[1])
    sys.exit(run_all(folder, port, rest))
