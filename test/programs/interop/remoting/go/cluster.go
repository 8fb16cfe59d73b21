package main

import (
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"regexp"
	"strings"
	"time"
)

const clusterInfoCode = 106

// Broker addresses by id, queried from the first name server with a raw frame: the Go client has no call for it.
func brokers() map[string]string {
	conn, err := net.DialTimeout("tcp", strings.Split(options.namesrv, ";")[0], 3*time.Second)
	works("connection to the name server", err)
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(5 * time.Second))
	header, _ := json.Marshal(map[string]interface{}{"code": clusterInfoCode, "language": "GO", "version": 317, "opaque": 1, "flag": 0})
	frame := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)))
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(header)))
	_, err = conn.Write(append(frame, header...))
	works("cluster info request", err)
	var sizes [8]byte
	_, err = io.ReadFull(conn, sizes[:])
	works("cluster info response", err)
	rest := make([]byte, binary.BigEndian.Uint32(sizes[:4])-4)
	_, err = io.ReadFull(conn, rest)
	works("cluster info response", err)
	body := rest[binary.BigEndian.Uint32(sizes[4:])&0xffffff:]
	// RocketMQ writes broker ids as bare numbers, which JSON does not allow for names.
	body = regexp.MustCompile(`([{,])(\d+):`).ReplaceAll(body, []byte(`$1"$2":`))
	var info struct {
		BrokerAddrTable map[string]struct {
			BrokerAddrs map[string]string `json:"brokerAddrs"`
		} `json:"brokerAddrTable"`
	}
	works("cluster info body", json.Unmarshal(body, &info))
	return info.BrokerAddrTable[options.broker].BrokerAddrs
}

func leader() string {
	address := ""
	eventually("a leader (broker id 0) of "+options.broker, 30*time.Second, func() bool {
		address = brokers()["0"]
		return address != ""
	})
	return address
}
