/*
 * Starts a small cluster for each test, in one process.
 *
 * SPDX-License-Identifier: Apache-2.0
 */
package io.cairnlog.stock;

import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import java.util.concurrent.TimeUnit;

import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.MQVersion;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.common.namesrv.NamesrvConfig;
import org.apache.rocketmq.namesrv.NamesrvController;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.store.config.MessageStoreConfig;

/**
 * Prints the port on which it listens. For each connection, it starts a name server and a broker
 * with the settings of the file {@code CONF}, sends the address of the name server, and stops both
 * when the connection ends. It ends with its standard input.
 */
public final class Clusters {
    private Clusters() {}

    public static void main(String[] arguments) throws Exception {
        System.setProperty(RemotingCommand.REMOTING_VERSION_KEY, "" + MQVersion.CURRENT_VERSION);
        Properties settings = new Properties();
        settings.load(Files.newBufferedReader(Path.of(arguments[0])));
        ServerSocket server = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());
        System.out.println("listens on " + server.getLocalPort());
        new Thread(Clusters::endWithInput).start();
        while (true) {
            Socket test = server.accept();
            new Thread(() -> serve(test, settings)).start();
        }
    }

    private static void endWithInput() {
        try {
            System.in.readAllBytes();
        } catch (Exception failure) {
            failure.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    private static void serve(Socket test, Properties settings) {
        try (test) {
            Path root = Files.createTempDirectory("cluster");
            NamesrvConfig names = new NamesrvConfig();
            names.setKvConfigPath(root + "/names.json");
            NamesrvController nameServer = new NamesrvController(names, Broker.server());
            nameServer.initialize();
            nameServer.start();
            String address = "127.0.0.1:" + nameServer.getNettyServerConfig().getListenPort();
            BrokerController broker = start(root, address, settings);
            // The broker would register by itself only after ten seconds.
            while (nameServer.getRouteInfoManager().pickupTopicRouteData("TBW102") == null) {
                broker.registerBrokerAll(false, false, true);
                Thread.sleep(20);
            }
            test.getOutputStream().write((address + "\n").getBytes(StandardCharsets.UTF_8));
            test.getInputStream().readAllBytes();
            // A request for the state reads the timer wheel, whose memory the shutdown frees.
            broker.getAdminBrokerExecutor().shutdown();
            broker.getAdminBrokerExecutor().awaitTermination(1, TimeUnit.HOURS);
            broker.shutdown();
            nameServer.shutdown();
        } catch (Exception failure) {
            failure.printStackTrace();
        }
    }

    /** One at a time, because a starting broker closes a jar that all brokers here share. */
    private static synchronized BrokerController start(
            Path root, String nameServer, Properties settings) throws Exception {
        BrokerConfig config = new BrokerConfig();
        MessageStoreConfig store = new MessageStoreConfig();
        MixAll.properties2Object(settings, config);
        MixAll.properties2Object(settings, store);
        config.setNamesrvAddr(nameServer);
        store.setStorePathRootDir(root.toString());
        store.setHaListenPort(0);
        BrokerController broker =
                new BrokerController(config, Broker.server(), new NettyClientConfig(), store);
        if (!broker.initialize()) {
            throw new IllegalStateException("the broker refuses to load " + root);
        }
        broker.start();
        return broker;
    }
}
