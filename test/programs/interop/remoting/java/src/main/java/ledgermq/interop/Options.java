package ledgermq.interop;

import java.util.ArrayList;
import java.util.List;

/** The command line: options, then groups or scenario names. */
public final class Options {
    public String namesrv = "127.0.0.1:9876";
    public String cluster = "RaftCluster";
    public String broker = "RaftNode00";
    public String label = "java";
    public String killLeader;
    public String restore;
    public String restart;
    /** With these, all clients sign their requests. */
    public String accessKey;
    public String secretKey;
    public int jobs = 4;
    public int repeat = 1;
    public boolean list;
    public boolean trace;
    public final List<String> wanted = new ArrayList<>();

    static Options parse(String[] args) {
        Options options = new Options();
        for (int i = 0; i < args.length; i++) {
            switch (args[i]) {
                case "--namesrv": options.namesrv = args[++i]; break;
                case "--cluster": options.cluster = args[++i]; break;
                case "--broker": options.broker = args[++i]; break;
                case "--label": options.label = args[++i]; break;
                case "--kill-leader": options.killLeader = args[++i]; break;
                case "--restore": options.restore = args[++i]; break;
                case "--restart": options.restart = args[++i]; break;
                case "--access-key": options.accessKey = args[++i]; break;
                case "--secret-key": options.secretKey = args[++i]; break;
                case "--jobs": options.jobs = Integer.parseInt(args[++i]); break;
                case "--repeat": options.repeat = Integer.parseInt(args[++i]); break;
                case "--list": options.list = true; break;
                case "--trace": options.trace = true; break;
                default:
                    if (args[i].startsWith("-")) {
                        throw new IllegalArgumentException("unknown option " + args[i]);
                    }
                    for (String one : args[i].split(",")) {
                        options.wanted.add(one);
                    }
            }
        }
        return options;
    }

    String value(String name) {
        switch (name) {
            case "kill-leader": return killLeader;
            case "restore": return restore;
            case "restart": return restart;
            case "access-key": return accessKey;
            default: throw new IllegalArgumentException(name);
        }
    }
}
