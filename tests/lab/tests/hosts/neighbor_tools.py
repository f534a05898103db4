"""Runs on a machine beside the nodes.

rate SECONDS MAC: prints the most ARP packets that a machine has sent within one second.
flags SECONDS ADDRESS MAC: prints the flags with which a machine announces an IPv6 address.
unanswered SECONDS ADDRESS MAC: counts the announcements of a machine that no other one follows at once.
cache ADDRESS MAC [DELAY]: answers ARP requests with that MAC address, as a switch with ARP suppression does.
"""

import socket
import sys
import threading
import time

ARP, IPV6 = 0x0806, 0x86DD


def frames(protocol, seconds):
    with socket.socket(
        socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(protocol)
    ) as link:
        link.bind(("eth0", protocol))
        print("ready", file=sys.stderr, flush=True)
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            link.settimeout(left)
            try:
                packet, (_, _, _, _, sender) = link.recvfrom(1500)
            except TimeoutError:
                return
            yield link, packet, sender


def hardware(text):
    return bytes.fromhex(text.replace(":", ""))


def rate(seconds, mac):
    times = [
        time.monotonic()
        for _, _, sender in frames(ARP, float(seconds))
        if sender == hardware(mac)
    ]
    print(
        max(
            (sum(first <= at < first + 1 for at in times) for first in times), default=0
        )
    )


def flags(seconds, address, mac):
    target = socket.inet_pton(socket.AF_INET6, address)
    sent = [
        packet
        for _, packet, sender in frames(IPV6, float(seconds))
        if sender == hardware(mac)
    ]
    adverts = [packet for packet in sent if packet[6] == 58 and packet[40] == 136]
    print(
        *sorted(
            {
                f"{packet[44]:#x}"
                for packet in adverts
                if packet[48:64] == target and not packet[44] & 0x40
            }
        )
    )


def unanswered(seconds, address, mac):
    announced = socket.inet_aton(address)
    ours = ((packet, sender) for _, packet, sender in frames(ARP, float(seconds)))
    seen = [
        (time.monotonic(), sender == hardware(mac))
        for packet, sender in ours
        if packet[14:18] == announced
    ]
    theirs = [at for at, is_theirs in seen if is_theirs]
    answers = [at for at, is_theirs in seen if not is_theirs]
    print(
        sum(not any(at < answer < at + 0.9 for answer in answers) for at in theirs)
        if theirs
        else "none"
    )


def cache(address, mac, delay="0"):
    for link, packet, sender in frames(ARP, 3600):
        if (
            packet[7] == 1
            and packet[24:28] == socket.inet_aton(address)
            and packet[14:18] != packet[24:28]
        ):
            reply = packet[:7] + b"\2" + hardware(mac) + packet[24:28] + packet[8:18]
            threading.Timer(
                float(delay), link.sendto, (reply, ("eth0", ARP, 0, 0, sender))
            ).start()


{"rate": rate, "flags": flags, "unanswered": unanswered, "cache": cache}[sys.argv[1]](
    *sys.argv[2:]
)
